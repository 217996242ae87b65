package transport

import (
	"errors"
	"fmt"
	"io"

	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/transport/ws"
)

// kindError adds a kind to an error, and keeps its text. It implements cause.Error.
type kindError struct {
	kind cause.Kind
	err  error
}

func newError(kind cause.Kind, text string) error { return &kindError{kind, errors.New(text)} }

func (e *kindError) Error() string         { return e.err.Error() }
func (e *kindError) Unwrap() error         { return e.err }
func (e *kindError) CauseKind() cause.Kind { return e.kind }

// These errors deliberately do not wrap io.EOF, because a Handler treats io.EOF as a port scan.
var (
	errLeftInHandshake    = errors.New("the client left without giving a reason")
	errLeftAfterHandshake = newError(cause.LeftAfterHandshake, "the client left after the TLS handshake")
	errLeftAfterUpgrade   = newError(cause.LeftBeforeConnect, "the client left after the WebSocket upgrade")
)

// errHandshakeOverload ends a connection whose TLS handshake has failed because the server had too many of them.
var errHandshakeOverload = newError(cause.Crowded, "the broker is overloaded with TLS handshakes")

// explain returns the error for Handler.Refused when c ends with err before Open. The owner calls it.
func (c *Conn) explain(err error) error {
	err = c.classify(err)
	if c.gaveUpWaiting(cause.KindOf(err)) {
		return errHandshakeOverload
	}
	if flaw := c.takeFlaw(); flaw != "" && cause.KindOf(err).MayRefuseCertificate() {
		return &cause.FlawError{Err: err, Flaw: flaw}
	}
	return err
}

// gaveUpWaiting reports whether the client has left without a reason, after its TLS handshake had to wait.
func (c *Conn) gaveUpWaiting(kind cause.Kind) bool {
	if kind != cause.LeftInHandshake && kind != cause.LeftAfterHandshake {
		return false
	}
	l := c.tls()
	return l.delayed || (c.hasHello() && l.hs.queued())
}

// classify gives a cause.Kind to the error with which c has ended.
func (c *Conn) classify(err error) error {
	if _, ok := errors.AsType[cause.Error](err); ok {
		return err
	}
	if err == io.EOF || err == errReset || isPeerGone(err) {
		return c.explainLeaving(err)
	}
	if err == ErrTimeout {
		return c.explainTimeout()
	}
	_, badUpgrade := errors.AsType[*ws.UpgradeError](err)
	_, badFrame := errors.AsType[*ws.Error](err)
	if badUpgrade || badFrame {
		return &kindError{cause.BadWebSocket, err}
	}
	if alert, ok := alertIn(err, remoteAlert); ok { // some clients check the certificate after the handshake
		return &kindError{kindOfAlert(alert), err}
	}
	if c.tls() != nil {
		return &kindError{cause.TLSFailed, err}
	}
	return &kindError{cause.Other, err}
}

// explainLeaving returns an error that says at which stage the peer closed or reset the connection.
func (c *Conn) explainLeaving(err error) error {
	l := c.tls()
	switch {
	case l != nil && l.safe:
		return errLeftAfterHandshake
	case c.inHandshake():
		return &tlsError{cause.LeftInHandshake, errLeftInHandshake}
	case c.ws() != nil && !c.ws().upgrading:
		return errLeftAfterUpgrade
	case err == io.EOF:
		return io.EOF
	}
	return &kindError{cause.LeftBeforeConnect, err}
}

// explainTimeout says what c was waiting for when the connect timeout expired.
func (c *Conn) explainTimeout() error {
	switch {
	case !c.inHandshake():
		return &kindError{cause.NoConnect, fmt.Errorf("%w: no CONNECT within limits.connect_timeout", ErrTimeout)}
	case c.tls().hs.queued():
		return errHandshakeOverload
	}
	return &tlsError{cause.SlowHandshake, ErrTimeout}
}

// inHandshake reports whether the peer has begun a TLS handshake and the owner has not yet processed its result.
func (c *Conn) inHandshake() bool {
	l := c.tls()
	return l != nil && l.handshaking() && l.hs.received.first == handshakeRecord
}

// refuse counts and reports a connection that ended before Open.
func (s *Server) refuse(ln *Listener, addr string, why error) {
	_, inHandshake := errors.AsType[*tlsError](why)
	switch {
	case why == ErrTooMany:
		s.refLimit.Add(1)
	case errors.Is(why, ErrTimeout):
		s.refTime.Add(1)
	case why == io.EOF || cause.KindOf(why).Harmless():
		s.refEOF.Add(1)
	case why == ErrDenied || why == ErrTooManyOfAddress || why == ErrTooFast:
		s.refAddr.Add(1)
	case why == ErrCrowded: // already counted
	case why == errHandshakeOverload:
		s.waiting.ended.Add(1)
	case inHandshake:
		s.refTLS.Add(1)
	default:
		s.refOther.Add(1)
	}
	s.h.Refused(ln, addr, why)
}
