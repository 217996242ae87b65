package dial

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
)

// Error reports the phase in which connecting failed.
type Error struct {
	Phase Phase
	// Address is the host name for DNS, the URL for WebSocket, and otherwise the address with its port.
	Address string
	// Err is the cause. It is the context's error if the context has ended.
	Err error
}

// Error returns a text such as `connect to 127.0.0.1:1883: connection refused`.
func (e *Error) Error() string {
	verb := "connect to"
	switch e.Phase {
	case DNS:
		verb = "look up"
	case TLS:
		verb = "TLS handshake with"
	case WebSocket:
		verb = "WebSocket upgrade at"
	}
	return fmt.Sprintf("%s %s: %s", verb, e.Address, reason(e.Err))
}

func (e *Error) Unwrap() error { return e.Err }

// Timeout reports whether the phase timed out.
func (e *Error) Timeout() bool { return isTimeout(e.Err) }

// PhaseOf returns the connection phase in which err occurred, or 0 if err belongs to no phase. TLS errors after the
// handshake also count as TLS, because in TLS 1.3 the server checks the client's certificate only then.
func PhaseOf(err error) Phase {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Phase
	}
	if _, ok := errors.AsType[*net.DNSError](err); ok {
		return DNS
	}
	if e, ok := errors.AsType[*net.OpError](err); ok && (e.Op == "remote error" || e.Op == "local error") {
		return TLS
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return TLS
	}
	return 0
}

// fail returns an *Error. If the context has ended, its error replaces err.
func fail(ctx context.Context, p Phase, address string, err error) error {
	if ctx.Err() != nil {
		err = ctx.Err()
	}
	return &Error{Phase: p, Address: address, Err: err}
}

// failures are the failed attempts to connect to the addresses of a host.
type failures []Event

// Error describes the first few failures.
func (f failures) Error() string {
	var b strings.Builder
	for i, x := range f {
		if i == 4 {
			fmt.Fprintf(&b, "; and %d addresses more", len(f)-i)
			break
		}
		if i > 0 {
			b.WriteString("; ")
		}
		b.WriteString(x.Address + ": " + reason(x.Err))
	}
	return b.String()
}

func (f failures) Unwrap() []error {
	all := make([]error, len(f))
	for i, x := range f {
		all[i] = x.Err
	}
	return all
}

// ErrSubprotocol is returned when a WebSocket server does not select the subprotocol mqtt.
var ErrSubprotocol = errors.New("the server does not offer MQTT at this address: it did not select the subprotocol mqtt")

// StatusError reports an HTTP status other than 101 in answer to the WebSocket upgrade.
type StatusError struct {
	Code int
	// Location is the target of a redirection.
	Location string
	// Text is the beginning of the body if it is plain text.
	Text string
}

// Error returns a text such as `HTTP 404 Not Found`.
func (e *StatusError) Error() string {
	s := strings.TrimSpace(fmt.Sprintf("HTTP %d %s", e.Code, http.StatusText(e.Code)))
	if e.Location != "" {
		s += " to " + e.Location
	}
	if e.Text != "" {
		s += ": " + e.Text
	}
	return s
}

func statusError(a *http.Response) error {
	e := &StatusError{Code: a.StatusCode}
	if a.StatusCode/100 == 3 {
		e.Location = printable(a.Header.Get("Location"), 200)
	}
	if kind := a.Header.Get("Content-Type"); kind == "" || strings.HasPrefix(kind, "text/plain") {
		b := make([]byte, 400)
		n, _ := io.ReadFull(a.Body, b)
		first, _, _ := strings.Cut(strings.TrimSpace(string(b[:n])), "\n")
		e.Text = printable(first, 120)
		if strings.EqualFold(e.Text, http.StatusText(e.Code)) || strings.HasPrefix(e.Text, fmt.Sprintf("%d ", e.Code)) {
			e.Text = ""
		}
	}
	return e
}

// printable returns the beginning of s, which comes from the server, without control characters.
func printable(s string, limit int) string {
	return phrase.Shorten(phrase.Printable(strings.TrimSpace(s)), limit)
}

// errNotUpgraded stands in for errors that would reveal the server's response; see WithoutAnswer.
var errNotUpgraded = errors.New("the answer is not a WebSocket upgrade")

// WithoutAnswer removes any quoted server response from err. Use it when the person who sees the error can choose the
// server, but is not allowed to read that server's responses.
func WithoutAnswer(err error) error {
	e, ok := errors.AsType[*Error](err)
	if !ok || e.Phase != WebSocket {
		return err
	}
	if e.Timeout() || errors.Is(err, ErrSubprotocol) || errors.Is(err, context.Canceled) {
		return err
	}
	plain := errNotUpgraded
	if s, ok := errors.AsType[*StatusError](err); ok {
		plain = &StatusError{Code: s.Code}
	} else if _, broken := errors.AsType[*net.OpError](err); broken || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return err
	}
	return &Error{Phase: e.Phase, Address: e.Address, Err: plain}
}

// notHTTP reports an answer to the WebSocket upgrade that is not HTTP.
type notHTTP struct{ head string }

func (e *notHTTP) Error() string {
	if e.tls() {
		return "the server expects TLS on this port"
	}
	return fmt.Sprintf("the answer is not HTTP: it begins with %q", e.head)
}

// tls reports whether the answer is a TLS alert.
func (e *notHTTP) tls() bool { return strings.HasPrefix(e.head, "\x15\x03") }

// reason returns the text of an error without the address and other details that Error already contains.
func reason(err error) string {
	for {
		switch e := err.(type) {
		case *net.OpError:
			if isTimeout(e) {
				return "timed out"
			}
			if e.Op == "remote error" { // a TLS alert
				return "rejected by the server: " + strings.TrimPrefix(e.Err.Error(), "tls: ")
			}
			err = e.Err
			continue
		case *url.Error, *os.SyscallError, *tls.CertificateVerificationError:
			err = errors.Unwrap(e)
			continue
		case *net.DNSError:
			if e.Server != "" {
				return fmt.Sprintf("%s (according to %s)", e.Err, e.Server)
			}
			return e.Err
		case x509.HostnameError:
			return fmt.Sprintf("the certificate is issued for %[2]s, not for %[1]s", e.Host, names(e.Certificate))
		case x509.UnknownAuthorityError:
			return "the certificate is signed by an unknown authority"
		case x509.CertificateInvalidError:
			if e.Reason == x509.Expired && e.Cert != nil {
				return validity(e.Cert, time.Now())
			}
		case tls.RecordHeaderError:
			return fmt.Sprintf("the server does not use TLS on this port: its answer begins with %q", e.RecordHeader[:])
		}
		switch {
		case errors.Is(err, context.Canceled):
			return "cancelled"
		case isTimeout(err):
			return "timed out"
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
			return "the server closed the connection"
		}
		// For example, crypto/tls wraps the error of a connection without adding text.
		if inner := errors.Unwrap(err); inner != nil && inner.Error() == err.Error() {
			err = inner
			continue
		}
		return err.Error()
	}
}

func isTimeout(err error) bool {
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded) {
		return true
	}
	t, ok := errors.AsType[net.Error](err)
	return ok && t.Timeout()
}

// names returns the first few names in a certificate.
func names(c *x509.Certificate) string {
	if c == nil {
		return "others"
	}
	all := c.DNSNames
	for _, ip := range c.IPAddresses {
		all = append(all[:len(all):len(all)], ip.String())
	}
	switch {
	case len(all) == 0 && c.Subject.CommonName != "":
		return fmt.Sprintf("no name (the common name %s is ignored)", printable(c.Subject.CommonName, 80))
	case len(all) == 0:
		return "no name"
	case len(all) > 5:
		return printable(strings.Join(all[:5], ", "), 400) + fmt.Sprintf(" and %d more", len(all)-5)
	}
	return printable(strings.Join(all, ", "), 400)
}

// validity describes a certificate that has expired or is not valid yet.
func validity(c *x509.Certificate, now time.Time) string {
	who := "the certificate"
	if c.IsCA {
		who = "the certificate of the authority " + printable(c.Subject.CommonName, 80)
	}
	if now.Before(c.NotBefore) {
		return fmt.Sprintf("%s is not valid before %s", who, c.NotBefore.UTC().Format(time.DateTime+" UTC"))
	}
	return fmt.Sprintf("%s expired at %s", who, c.NotAfter.UTC().Format(time.DateTime+" UTC"))
}
