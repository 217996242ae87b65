package dial

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"strings"
	"syscall"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/neterror"
	"github.com/myelin-mqtt/myelin/internal/base/resolve"
)

// Hint suggests what to do about an error from Target.Dial, LoadTLS, or a connection made by Target.Dial. It
// returns an empty string if it has no suggestion.
func Hint(err error) string {
	if h, ok := errors.AsType[interface {
		error
		Hint() string
	}](err); ok {
		return h.Hint()
	}
	if errors.Is(err, context.Canceled) {
		return ""
	}
	if h := cmp.Or(hintTLS(err), hintWebSocket(err), hintNetwork(err)); h != "" {
		return h
	}
	e, ok := errors.AsType[*Error](err)
	if !ok {
		return ""
	}
	hungUp := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) ||
		neterror.Is(err, syscall.ECONNRESET) || neterror.Is(err, syscall.EPIPE)
	switch {
	case e.Phase == TLS && hungUp:
		return "does this port use TLS? mqtt:// and ws:// connect without; or the broker requires a client certificate"
	case e.Phase == TLS && e.Timeout():
		return "does this port use TLS? mqtt:// and ws:// connect without"
	case e.Phase == WebSocket && hungUp:
		return "does this port use WebSocket? mqtt:// and mqtts:// connect without; wss:// uses TLS"
	case e.Phase == WebSocket && e.Timeout():
		return "does this port use WebSocket? mqtt:// and mqtts:// connect without"
	}
	return ""
}

// AddHint adds a hint to an error if the port is usually used for another protocol. Use it when the server accepted
// the connection but did not answer in MQTT.
func (t Target) AddHint(err error) error {
	if hint := t.otherProtocol(); hint != "" && Hint(err) == "" && !errors.Is(err, context.Canceled) {
		return fault.WithHint(err, hint)
	}
	return err
}

// otherProtocol suggests the protocol that is usual for the port, if it differs from the scheme.
func (t Target) otherProtocol() string {
	to := Target{Host: t.Host, Port: t.Port, Path: "/mqtt"}
	switch t.Scheme + ":" + t.Port {
	case "tcp:8883":
		to.Scheme = "tls"
		to.Path = ""
		return fmt.Sprintf("port %s is usually for TLS: try %s", t.Port, to)
	case "tcp:80", "tcp:8080", "tcp:8083", "tcp:9001":
		to.Scheme = "ws"
		return fmt.Sprintf("port %s is usually for WebSocket: try %s", t.Port, to)
	case "tcp:443", "tcp:8084", "tcp:8884", "tls:443", "tls:8084", "tls:8884":
		to.Scheme = "wss"
		return fmt.Sprintf("port %s is usually for WebSocket with TLS: try %s", t.Port, to)
	}
	return ""
}

// NotMQTT adds an explanation and a hint to err if the first bytes of the server's answer look like TLS or HTTP.
// Otherwise it returns err unchanged.
func NotMQTT(answer []byte, err error) error {
	switch head := string(answer[:min(len(answer), 5)]); {
	case strings.HasPrefix(head, "\x15\x03"): // a TLS alert
		return fault.WithHint(fmt.Errorf("the server expects TLS on this port: %w", err), "use mqtts:// instead of mqtt://")
	case head == "HTTP/":
		return fault.WithHint(fmt.Errorf("the server speaks HTTP on this port: %w", err),
			"use ws:// instead of mqtt://, or wss:// instead of mqtts://")
	}
	return err
}

// hintNetwork suggests solutions for errors of names and addresses.
func hintNetwork(err error) string {
	e, _ := errors.AsType[*Error](err)
	dns, isDNS := errors.AsType[*net.DNSError](err)
	_, family := errors.AsType[*net.AddrError](err)
	switch {
	case family && e != nil && e.Phase == DNS:
		return "the host has no address of the requested family (IPv4 or IPv6)"
	case errors.Is(err, resolve.ErrNoAnswer):
		return "is the name correct, and the host switched on? A firewall may drop the answer unless Avahi runs, " +
			"and mDNS does not cross routers or leave a container's network: use the IP address there"
	case isDNS && dns.IsNotFound:
		return "is the name spelled correctly? `nslookup " + printable(dns.Name, 100) + "` tests it outside of this program"
	case isDNS, e != nil && e.Phase == DNS && e.Timeout():
		return "the name server does not answer: is this machine connected to the network?"
	case neterror.Is(err, syscall.ECONNREFUSED):
		return "nothing listens on this port: is the broker running, and is the port correct? (mqtt 1883, mqtts 8883)"
	case neterror.Is(err, syscall.ENETUNREACH), neterror.Is(err, syscall.EHOSTUNREACH):
		return "there is no route to the address: is this machine connected to the network, and to an IPv6 network if the address is IPv6?"
	case neterror.Is(err, syscall.EMFILE), neterror.Is(err, syscall.ENFILE):
		return "this process has reached its limit of open files and connections: `ulimit -n` raises it"
	case neterror.Is(err, syscall.EADDRNOTAVAIL):
		return "all local ports are in use for this address, or the local address does not exist"
	case e == nil || e.Phase != TCP:
		return ""
	case errors.Is(err, fs.ErrNotExist):
		return "the socket does not exist: is the broker running, and does it listen on this path?"
	case errors.Is(err, fs.ErrPermission):
		return "this user is not allowed to connect: check the permissions of the socket and its folder"
	case e.Timeout():
		return "no answer: are host and port correct, and does a firewall block the connection?"
	}
	return ""
}

// hintTLS suggests solutions for certificate errors and TLS alerts.
func hintTLS(err error) string {
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return "this port does not use TLS: use mqtt:// instead of mqtts://, or ws:// instead of wss://"
	}
	if _, ok := errors.AsType[x509.SystemRootsError](err); ok {
		return "this machine has no list of trusted authorities: give the certificate file of the broker's authority (CA)"
	}
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return "give the certificate file of the broker's authority (CA); or the broker does not send its intermediate certificate"
	}
	if e, ok := errors.AsType[x509.HostnameError](err); ok {
		if e.Certificate != nil && len(e.Certificate.DNSNames)+len(e.Certificate.IPAddresses) == 0 {
			return "the broker needs a certificate that contains its name as subject alternative name"
		}
		return "connect to a name in the certificate, or set it as the server name"
	}
	if e, ok := errors.AsType[x509.CertificateInvalidError](err); ok {
		if e.Reason == x509.Expired && e.Cert != nil && time.Now().Before(e.Cert.NotBefore) {
			return "is the clock of this machine correct?"
		}
		if e.Reason == x509.Expired {
			return "the broker needs a new certificate; or is the clock of this machine wrong?"
		}
		return "the broker needs another certificate"
	}
	switch alert(err) { // RFC 8446, section 6
	case 116: // certificate_required
		return "the broker requires a client certificate: give the files with certificate and key"
	case 40: // handshake_failure
		return "broker and client have no common TLS version or cipher, or the broker requires a client certificate"
	case 42, 43, 44, 45, 46, 48, 49: // bad, unsupported, revoked, expired, unknown certificate, unknown CA, access denied
		return "the broker rejects the client certificate: has it expired, and is it signed by an authority that the broker trusts?"
	case 70: // protocol_version
		return "the broker supports other TLS versions: check the minimum and maximum version"
	case 112: // unrecognized_name
		return "the broker does not know this name: check host and server name"
	case 120: // no_application_protocol
		return "the broker does not support the protocols in the ALPN list"
	}
	return ""
}

// alert extracts from err the TLS alert that the server sent. It recognizes only alerts 40 to 120, which include all
// alerts that have a hint, and returns 0 for any other error.
func alert(err error) tls.AlertError {
	e, ok := errors.AsType[*net.OpError](err)
	if !ok || e.Op != "remote error" {
		return 0
	}
	// crypto/tls uses an unexported type with the same text.
	for a := tls.AlertError(40); a <= 120; a++ {
		if e.Err.Error() == a.Error() {
			return a
		}
	}
	return 0
}

// hintWebSocket suggests solutions for answers of a web server.
func hintWebSocket(err error) string {
	if e, ok := errors.AsType[*notHTTP](err); ok {
		if e.tls() {
			return "use wss:// instead of ws://"
		}
		return "does this port use WebSocket? mqtt:// and mqtts:// connect without"
	}
	if errors.Is(err, ErrSubprotocol) {
		return "is the path correct? most brokers use /mqtt"
	}
	e, ok := errors.AsType[*StatusError](err)
	if !ok {
		return ""
	}
	switch e.Code {
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusProxyAuthRequired:
		return "the web server rejects the request: does it require a header, or another origin?"
	case http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return "the web server works, but the broker behind it does not answer"
	case http.StatusTooManyRequests:
		return "too many connections: try again later"
	case http.StatusBadRequest:
		return "does this port use TLS? then use wss://"
	}
	if e.Code/100 == 3 && e.Location != "" {
		return "redirections are not followed: use the new address, with ws:// or wss://"
	}
	return "is the path correct? most brokers use /mqtt"
}
