package wire

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/wire/decrypt"
	"github.com/myelin-mqtt/myelin/internal/wire/tcp"
)

// Problem says why a connection failed, or what prevents its decoding. The texts name no address and no time, so that
// equal problems can be counted.
type Problem struct {
	Kind   string `json:"kind"`             // for programs, such as "refused"
	Text   string `json:"text"`             // what the capture shows
	Advice string `json:"advice,omitempty"` // the probable cause, and what to try
	// Limit is true if the problem is a limitation of the capture or of the decoder, rather than a fault of the
	// connection.
	Limit bool `json:"limit,omitempty"`
}

// Causes of bytes that are not decoded.
const (
	noPacket    = "no packet begins in them"
	restOfCut   = "rest of a packet that was cut"
	padding     = "superfluous in a length"
	Encrypted   = "encrypted"
	Compressed  = "compressed"
	notMQTT     = "not MQTT"
	mayBeSecret = "hidden after a malformed CONNECT; --show-secrets shows them"
)

// countUndecoded adds n bytes to c.Undecoded under the given cause.
func (c *Conversation) countUndecoded(cause string, n int) {
	if n == 0 {
		return
	}
	if c.Undecoded == nil {
		c.Undecoded = map[string]int64{}
	}
	c.Undecoded[cause] += int64(n)
}

// report records a problem. If the connection is probably MQTT, it also passes the problem's text to Options.Note.
func (c *Conversation) report(at time.Time, p Problem) {
	c.Problems = append(c.Problems, p)
	if c.relevant() {
		c.note(at, "%s", p.Text)
		return
	}
	tlsProblem := c.tls != nil && !c.midway && (p.Limit || p.Kind == "tls-alert")
	if d := c.decoder; d != nil && d.OtherTLS == nil && tlsProblem {
		d.OtherTLS = c
	}
}

// Failed returns the first problem that shows a failure of the connection, or nil. It skips problems that only limit
// what can be decoded.
func (c *Conversation) Failed() *Problem {
	if i := slices.IndexFunc(c.Problems, func(p Problem) bool { return !p.Limit }); i >= 0 {
		return &c.Problems[i]
	}
	return nil
}

// Complete reports whether the capture has both directions without a gap. If so, a packet that is absent from the
// capture was never sent.
func (c *Conversation) Complete() bool { return c.Only == "" && c.ClientLost+c.ServerLost == 0 }

// Side returns "client" or "server".
func Side(client bool) string {
	if client {
		return "client"
	}
	return "server"
}

// Ending says who ended the connection, such as "the client closed the connection".
func (c *Conversation) Ending() string {
	if c.Stranger != nil {
		return "a reset came from another hardware address"
	}
	if c.Only != "" && !c.Closing.IsZero() {
		return "the connection was closed" // the other side may have been the first
	}
	switch c.Ended {
	case ByClose:
		return "the " + Side(c.EndedByClient) + " closed the connection"
	case ByReset:
		return "the " + Side(c.EndedByClient) + " reset the connection"
	case ByReuse:
		return "the client opened a new connection from the same port, as after a restart"
	}
	return "the connection stayed open"
}

// EndedByServer reports whether the server was the first to close or reset the connection.
func (c *Conversation) EndedByServer() bool {
	return !c.Closing.IsZero() && !c.EndedByClient && c.Stranger == nil
}

// foreignReset explains a TCP reset that has a peer's IP address but comes from a different hardware address. client is
// true if the IP address is the client's.
func foreignReset(client bool) Problem {
	return Problem{Kind: "foreign-reset",
		Text:   "a reset came with the " + Side(client) + "'s IP address, but from another hardware address",
		Advice: "a guess: two machines have this IP address, so give each its own; or a firewall or a second router sent the reset"}
}

// unestablished explains a connection whose TCP handshake did not complete. oneWay is true if other connections were
// captured in one direction only. In that case the server may have sent a reply that the capture lacks.
func unestablished(c *tcp.Conn, end tcp.End, oneWay bool) Problem {
	switch {
	case c.Refused == tcp.NoHost:
		return Problem{Kind: "unreachable", Text: "the server cannot be reached (ICMP: " + string(c.Refused) + ")",
			Advice: "the address is wrong, the machine is off, or a route is missing"}
	case c.Refused != "":
		return Problem{Kind: "refused", Text: "the connection was refused (ICMP: " + string(c.Refused) + ")",
			Advice: "a firewall on the server or along the path rejects the port: open it"}
	case c.Accepted.IsZero() && end == tcp.Reset && c.By == 1:
		return Problem{Kind: "refused", Text: "the server refused the connection (TCP reset)",
			Advice: "nothing is listening there, or a firewall rejects the port: is the broker running, and not only on localhost?"}
	case !c.Accepted.IsZero():
		return Problem{Kind: "half-open", Text: "the server accepted the connection, but the client did not complete the TCP handshake",
			Advice: "this is a port scan or a health check, or the server's answer does not reach the client: check the route back"}
	case oneWay:
		return Problem{Kind: "one-direction", Limit: true,
			Text: "the capture has only the SYN, and lacks one direction of other connections", Advice: bothDirections}
	}
	return Problem{Kind: "unanswered", Text: "the client's SYN got no answer",
		Advice: "the address is wrong, the machine is off, or a firewall drops the connection; or the capture has only one direction"}
}

const bothDirections = "capture both directions, with a filter such as `port 1883` instead of `dst port 1883`"

// conclude reports the problems that become apparent only when a connection ends, such as an unfinished handshake.
func (c *Conversation) conclude(at time.Time) {
	switch {
	case c.Only != "":
		c.report(at, Problem{Kind: "one-direction", Limit: true, Advice: bothDirections,
			Text: "the capture has only the " + c.Only + "'s direction, so answers and keep alive are not checked"})
	case c.midway || !c.Complete() || c.Failed() != nil:
	case c.tls != nil && c.tls.Stage() != decrypt.Done:
		c.report(at, c.unfinishedTLS(at))
	case c.web != nil && !c.web.done[1] && !c.ignored:
		guess := "the port expects TLS, so use wss:// instead of ws://; " + useMQTT
		if c.Server.Port() == 1883 {
			guess = useMQTT
		}
		c.report(at, Problem{Kind: "http", Text: "the client's HTTP request got no answer, and " + c.Ending(),
			Advice: "a guess: " + guess + "; or " + c.WhySilent()})
	case !c.delivered && !c.Unopened && len(c.Undecoded) == 0 && len(c.Problems) == 0:
		p := Problem{Kind: "empty", Text: c.Ending() + " without a byte of MQTT",
			Advice: "this is a health check or a port scan, or the client fails before its CONNECT: read its log"}
		if c.EndedByServer() {
			p.Advice = "the server limits connections or addresses, waited too long for the CONNECT, or is a proxy without a broker"
		}
		c.report(at, p)
	}
}

const (
	useMQTT  = "if the port serves plain MQTT, use mqtt:// instead of ws:// or http://, or the WebSocket port"
	useTLS   = "enable TLS in the client (mqtts:// or wss://), or use the port without TLS"
	usePlain = "disable TLS in the client, or use the TLS port, usually 8883"

	checkServerCertificate = "give the client the server's CA certificate, and check the host name and its clock"
	checkClientCertificate = "check that the client sends a certificate, that it is valid, and that the server trusts its CA"
	readAlert              = "; --tls-keylog shows the alert"
)

var plainText = Problem{Kind: "text", Text: "the client sent text instead of MQTT",
	Advice: "a guess: a modem in transparent mode is forwarding AT commands, or the client speaks another protocol"}

// WhySilent returns a likely reason why the server did not answer a client whose first bytes were valid.
func (c *Conversation) WhySilent() string {
	if c.EndedByServer() {
		return "a server rule denies the client's address, or a connection limit has been reached"
	}
	return "the server is stopped or overloaded"
}

// wrongAnswer returns a problem if the server answers in a different protocol than the client speaks. b holds the
// server's first bytes. The parameters secured and web say whether the client speaks TLS and HTTP, respectively.
func wrongAnswer(b []byte, secured, web bool) (p Problem, wrong bool) {
	isTLS := b[0] == 21 || b[0] == 22 // an alert or a handshake
	switch {
	case secured && !isTLS:
		return Problem{Kind: "tls-to-plain", Text: "the client speaks TLS, but the server answers without it", Advice: usePlain}, true
	case !secured && isTLS:
		return Problem{Kind: "plain-to-tls", Text: "the client speaks without TLS, but the server answers with it", Advice: useTLS}, true
	case web && b[0] != 'H':
		return Problem{Kind: "http", Text: "the client speaks HTTP, but the server does not", Advice: useMQTT}, true
	case !web && b[0] == 'H':
		return Problem{Kind: "mqtt-to-http", Text: "the client speaks MQTT, but the server answers with HTTP",
			Advice: "use ws:// or wss:// in the client, or the plain MQTT port"}, true
	}
	return p, false
}

// unfinishedTLS explains a TLS handshake that was not completed although neither side sent an alert.
func (c *Conversation) unfinishedTLS(at time.Time) Problem {
	p := Problem{Kind: "tls-handshake", Text: "the TLS handshake did not complete, and " + c.Ending()}
	switch stage := c.tls.Stage(); {
	case c.Closing.IsZero() && c.Closed.Sub(c.Ready) < handshakeGrace:
		p.Text = "the capture ends during the TLS handshake"
		p.Limit = true
	case stage == decrypt.Begun:
		p.Text = "the client's TLS hello got no answer, and " + c.Ending()
		p.Advice = "a guess: " + c.WhySilent()
		if c.Server.Port() != 8883 {
			p.Advice = "a guess: the port has no TLS; " + usePlain + "; or " + c.WhySilent()
		}
	case stage == decrypt.Offered && c.EndedByClient:
		p.Text = c.Ending() + " after the server's TLS hello and certificate, without an alert"
		p.Advice = cmp.Or(c.certificateFault(at),
			"a guess: the client rejects the certificate, or lacks memory for it; "+checkServerCertificate)
	case stage == decrypt.Accepted && c.EndedByServer():
		p.Advice = "a guess: the server rejects the client; " + checkClientCertificate
	default:
		p.Advice = "a guess: the client is too slow for the server's timeout, or large segments do not arrive (MTU)"
	}
	return p
}

// handshakeGrace is how long a TLS handshake may be pending at the end of a capture before it counts as failed.
const handshakeGrace = 5 * time.Second

// alertProblem explains a TLS alert.
func (c *Conversation) alertProblem(a *decrypt.Alert, at time.Time) Problem {
	p := Problem{Kind: "tls-alert", Text: "the " + Side(a.FromClient) + " sent an encrypted TLS alert"}
	switch {
	case !a.Encrypted:
		p.Text = "the " + Side(a.FromClient) + " sent the TLS alert " + a.Name()
		p.Advice = alertAdvice(a, c.tls.Stage())
		const unknownCA = 48
		if fault := c.certificateFault(at); fault != "" && a.FromClient && a.Code == unknownCA {
			p.Advice += "; besides, " + fault
		} else if fault != "" && a.FromClient {
			p.Advice = fault
		}
	case !a.Early:
		p.Limit = true
		p.Advice = "a guess: it is close_notify, the normal end of a connection" + readAlert
	case a.FromClient:
		p.Text += " after the server's certificate, before any data"
		p.Advice = "a guess: the client rejects the certificate; " + checkServerCertificate + readAlert
	default:
		p.Text += " before any data"
		p.Advice = "a guess: the server rejects the client; " + checkClientCertificate + readAlert
	}
	return p
}

// alertAdvice says what to try after a readable alert. [RFC 8446 6.2]
func alertAdvice(a *decrypt.Alert, stage decrypt.Stage) string {
	switch a.Code {
	case 45: // certificate_expired
		return "the " + Side(!a.FromClient) + "'s certificate, or one in its chain, has expired or is not valid yet: renew it, " +
			"or check the clock of the " + Side(a.FromClient)
	case 80: // internal_error
		if a.FromClient && stage == decrypt.Offered {
			return "a guess: the host name that the client uses is not in the server's certificate; the client's log may have the reason"
		}
	case 41, 42, 43, 44, 46, 48, 49, 113, 116: // the certificate is missing, invalid, revoked or not trusted
		if a.FromClient {
			return "the client rejects the certificate: " + checkServerCertificate
		}
		return "the server rejects the client: " + checkClientCertificate
	case 40, 71: // handshake_failure, insufficient_security
		if !a.FromClient && stage > decrypt.Begun {
			return "the server probably requires a client certificate: " + checkClientCertificate
		}
		return "client and server have no common cipher suite, curve or certificate type, or the server needs its name (SNI)"
	case 70, 86: // protocol_version, inappropriate_fallback
		return "client and server have no common TLS version: compare their minimum and maximum versions"
	case 20, 21, 51, 115: // a record or a signature does not verify; unknown_psk_identity
		return "a key is wrong: check the pre-shared key and its identity, or that each private key belongs to its certificate"
	case 22: // record_overflow
		return "a record is too large for the " + Side(a.FromClient) + ": enlarge its TLS buffer to 16 KB"
	case 112: // unrecognized_name
		return "the server does not know the name that the client asks for: check the host name (SNI)"
	case 120: // no_application_protocol
		return "client and server have no common protocol in their ALPN lists: use mqtt, or none"
	}
	return "the log of the " + Side(a.FromClient) + " may have the reason"
}

// obstacle explains why a TLS connection is not decrypted.
func (c *Conversation) obstacle(err error) Problem {
	p := Problem{Kind: "encrypted", Text: "encrypted: " + err.Error(), Limit: true}
	const tap = "`myelin ctl tap` shows the packets of a Myelin broker without keys"
	switch {
	case errors.Is(err, decrypt.ErrNoKeys) && (c.options.Keys == nil || c.options.Keys.Empty()):
		p.Text = fmt.Sprintf("encrypted with %s, and there are no keys", c.tls.Version)
		p.Advice = "pass the client's key log (SSLKEYLOGFILE) with --tls-keylog; " + tap
	case errors.Is(err, decrypt.ErrNoKeys):
		p.Text = fmt.Sprintf("encrypted with %s, and the key log has no keys for it", c.tls.Version)
		p.Advice = "each connection has its own keys: write the key log while you capture"
	case errors.Is(err, decrypt.ErrHandshake):
		p.Advice = "start the capture before the client connects, and capture whole frames in both directions"
	case !errors.Is(err, decrypt.ErrRecord) && !errors.Is(err, decrypt.ErrWrongKeys):
		p.Kind = "cipher-suite"
		p.Advice = "choose TLS 1.3, or ECDHE with AES-GCM or ChaCha20-Poly1305; " + tap
	}
	return p
}
