package client

import (
	"errors"

	"github.com/myelin-mqtt/myelin/internal/dial"
)

// DialError is returned when a network connection could not be established. Later failures, at the MQTT level, have
// other error types.
type DialError struct {
	// Phase is the phase that failed.
	Phase Phase
	// Address is the host name for PhaseDNS, the URL for PhaseWebSocket, and otherwise the address with its port.
	Address string
	// Err is the cause.
	Err error
}

// Error returns a message such as `connect to 127.0.0.1:1883: connection refused`.
func (e *DialError) Error() string { return e.internal().Error() }

// Unwrap returns an error that wraps Err.
func (e *DialError) Unwrap() error { return e.internal() }

// Timeout reports whether the connection failed because of a timeout.
func (e *DialError) Timeout() bool { return e.internal().Timeout() }

func (e *DialError) internal() *dial.Error {
	return &dial.Error{Phase: dial.Phase(e.Phase), Address: e.Address, Err: e.Err}
}

// StatusError is the cause of a DialError with PhaseWebSocket when the server answers the upgrade request with an HTTP
// status other than 101.
type StatusError struct {
	Code int
	// Location is the target of a redirect.
	Location string
	// Text is the beginning of the response body if it is plain text.
	Text string
}

// Error returns a message such as `HTTP 404 Not Found`.
func (e *StatusError) Error() string { return (*dial.StatusError)(e).Error() }

// Unwrap lets Hint recognize the error.
func (e *StatusError) Unwrap() error { return (*dial.StatusError)(e) }

// Hint returns a short suggestion for an error from LoadTLS or from connecting, for example if the port is wrong or a
// certificate has expired. It returns an empty string if it has no suggestion.
func Hint(err error) string {
	hint := dial.Hint(err)
	if hint == "" && errors.Is(err, errUnanswered) {
		return "does this port expect TLS or WebSocket? some servers also refuse an MQTT version or a login in this way"
	}
	return hint
}

// errUnanswered means that the connection ended before the CONNACK.
var errUnanswered = errors.New("the server closed the connection")

// publicError converts an error of the dial package to the types of this package.
func publicError(err error) error {
	e, ok := errors.AsType[*dial.Error](err)
	if !ok {
		return err
	}
	return &DialError{Phase: Phase(e.Phase), Address: e.Address, Err: publicCause(e.Err)}
}

// publicCause converts a *dial.StatusError to a *StatusError, and returns any other error unchanged.
func publicCause(err error) error {
	if s, ok := err.(*dial.StatusError); ok {
		return (*StatusError)(s)
	}
	return err
}
