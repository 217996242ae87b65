package cause

import "errors"

// The ways in which a connection fails before its CONNECT.
const (
	// LeftAfterHandshake means that the client closed the connection after the TLS handshake. Both a health check and a
	// client that distrusts the certificate do this.
	LeftAfterHandshake Kind = "left after handshake"
	LeftInHandshake    Kind = "left in handshake"
	LeftBeforeConnect  Kind = "left before connect" // without TLS: by a reset, or after a WebSocket upgrade
	SlowHandshake      Kind = "slow handshake"
	NoConnect          Kind = "no connect" // within the connect timeout

	NotTLS               Kind = "not tls"
	NoCommonVersion      Kind = "no common version"
	NoCommonCipher       Kind = "no common cipher"
	UnknownAuthority     Kind = "unknown authority"    // the client has sent the alert unknown_ca
	CertificateRejected  Kind = "certificate rejected" // the client has sent another alert about the certificate
	ClientError          Kind = "client error"         // the client has sent the alert internal_error
	NoClientCertificate  Kind = "no client certificate"
	BadClientCertificate Kind = "bad client certificate"
	TLSFailed            Kind = "tls failed" // in any other way

	BadWebSocket     Kind = "bad websocket"
	NoProxyHeader    Kind = "no proxy header"
	StrayProxyHeader Kind = "stray proxy header"
	AddressDenied    Kind = "address denied"
	ConnectionLimit  Kind = "connection limit" // on the number or the rate of connections
	Crowded          Kind = "crowded"          // too many clients are connecting at once
)

// FlawNoter is implemented by the connection below a TLS handshake. The code that chooses the broker's certificate
// calls NoteFlaw with a sentence that says why this client may refuse it.
type FlawNoter interface{ NoteFlaw(flaw string) }

// FlawError ends the connection of a client that may have refused the broker's certificate for a known flaw.
type FlawError struct {
	Err  error
	Flaw string
}

func (e *FlawError) Error() string { return e.Err.Error() + "; " + e.Flaw }
func (e *FlawError) Unwrap() error { return e.Err }

// FlawOf returns the flaw of the first FlawError in the tree of err, or "".
func FlawOf(err error) string {
	if e, ok := errors.AsType[*FlawError](err); ok {
		return e.Flaw
	}
	return ""
}

// MayRefuseCertificate reports whether clients that refuse the broker's certificate end their connections in this way.
func (k Kind) MayRefuseCertificate() bool {
	return k == LeftAfterHandshake || k == LeftInHandshake || k == UnknownAuthority || k == CertificateRejected || k == ClientError
}

// handshakeWords describes a failure before the CONNECT. ok is false if c is another kind of failure.
func handshakeWords(c Cause) (_ Words, ok bool) {
	var w Words
	switch c.Kind {
	case LeftAfterHandshake:
		w.Seen = "the client disconnected after the TLS handshake, without a CONNECT"
		w.Usually = "a health check, or a client that lacks the broker's CA certificate or uses another host name"
	case LeftInHandshake:
		w.Seen = "the client disconnected during the TLS handshake, without giving a reason"
		w.Usually = "the client lacks the broker's CA certificate, uses another host name, has a wrong clock or is out of memory"
	case LeftBeforeConnect:
		w.Seen = "the client disconnected without a CONNECT"
		w.Usually = "a health check or a port scan"
	case SlowHandshake:
		w.Seen = "the TLS handshake did not complete within limits.connect_timeout"
		w.Usually = "a slow device, or a network that drops large packets"
	case NoConnect:
		w.Seen = "no CONNECT arrived within limits.connect_timeout"
		w.Usually = "an unreliable network, or a program that does not speak MQTT"
	case NotTLS:
		w.Seen = "the client sent something other than TLS to a TLS port"
		w.Usually = "TLS is disabled in the client, or the port is wrong"
	case NoCommonVersion:
		w.Seen = "the client has no TLS version in common with the listener"
		w.Usually = "the client supports only TLS versions below tls.min_version"
	case NoCommonCipher:
		w.Seen = "the client has no cipher suite, curve or signature algorithm in common with the listener"
		w.Usually = "an old device that needs an RSA certificate or tls.rsa_key_exchange"
	case UnknownAuthority:
		w.Seen = `the client rejected the broker's certificate with the TLS alert "unknown certificate authority"`
		w.Usually = "the client lacks the broker's CA certificate"
	case CertificateRejected:
		w.Seen = "the client rejected the broker's certificate with a TLS alert"
		w.Usually = "the client lacks the broker's CA certificate, uses another host name, or has a wrong clock; " +
			"or the certificate has expired"
	case ClientError:
		w.Seen = `the client disconnected with the TLS alert "internal error"`
		w.Usually = "the client uses a host name or address that is not in the broker's certificate, or it is out of memory"
	case NoClientCertificate:
		w.Seen = "the client sent no client certificate, and the listener requires one"
		w.Usually = "the client has no certificate from a CA in tls.client_ca"
	case BadClientCertificate:
		w.Seen = "the broker refused the client certificate (" + c.Text + ")"
	case BadWebSocket:
		w.Seen = c.Text
		w.Usually = "the client's URL has the wrong scheme, port or path"
	case NoProxyHeader:
		w.Seen = "the client's address is in access.proxies, but it sent no valid PROXY header"
		w.Usually = "the PROXY protocol is disabled in the proxy"
	case StrayProxyHeader:
		w.Seen = "the client sent a PROXY header, but its address is not in access.proxies"
	case AddressDenied:
		w.Seen = "the listener does not allow the client's address"
	case Crowded:
		w.Seen = "the broker was overloaded with handshakes, because too many clients were connecting"
		w.Usually = "many devices reconnect at once, and succeed when they retry"
	case TLSFailed, ConnectionLimit:
		w.Seen = c.Text
	default:
		return Words{}, false
	}
	if c.Flaw == "" {
		return w, true
	}
	w.Seen += "; " + c.Flaw
	if c.Kind == LeftInHandshake || c.Kind == CertificateRejected || c.Kind == ClientError { // the other kinds have a likelier cause
		w.Usually = "the client refuses the certificate for that reason"
	}
	return w, true
}

// Harmless reports whether healthy clients, such as health checks, also end connections in this way. Such a connection
// is listed, but needs no attention.
func (k Kind) Harmless() bool { return k == LeftAfterHandshake || k == LeftBeforeConnect }
