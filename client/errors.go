package client

import (
	"errors"
	"fmt"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/packet"
)

// Errors that callers can test with errors.Is.
var (
	// ErrClosed is returned after Close or Disconnect, or when the client has given up.
	ErrClosed = errors.New("client is closed")
	// ErrNotConnected is returned for operations that are not queued while there is no connection.
	ErrNotConnected = errors.New("not connected")
	// ErrQueueFull is returned when Options.QueueMessages or QueueBytes is reached and Options.QueueFull is Refuse.
	ErrQueueFull = errors.New("queue is full")
	// ErrInboxFull is returned by a call whose answer from the server cannot arrive: either the client would first have
	// to read more messages than Options.Inbox allows, or the server's window is full (see Client.Request). A message
	// that Publish has accepted is still sent, just as when the context is done.
	ErrInboxFull = errors.New("too many messages wait for handlers")
	// ErrNotSent means that Request has failed before its request was sent, and that it never will be. Repeating the
	// request is therefore safe. The error also matches its cause, such as context.DeadlineExceeded.
	ErrNotSent = errors.New("the request was not sent")
	// ErrDropped is the result of a queued message that was replaced by a newer one; see Options.QueueFull.
	ErrDropped = errors.New("dropped from a full queue")
	// ErrExpired is the result of a message whose expiry interval passed before it could be sent.
	ErrExpired = errors.New("message expired before it was sent")
	// ErrTooLong is returned for a packet that exceeds the server's Maximum Packet Size.
	ErrTooLong = errors.New("packet is longer than the server allows")
	// ErrUndeliverable is the result of a QoS 1 or 2 message that keeps making the server close the connection. With
	// MQTT 3.1.1, a network that keeps failing during a large message can also cause it.
	ErrUndeliverable = errors.New("the server closes the connection whenever it gets this message")
	// ErrOutcomeUnknown is the result of a QoS 2 message that was sent, but not acknowledged before its session ended.
	// The server may or may not have it, so publishing it again can deliver it twice. With Options.SessionExpiry, the
	// session outlives a broken connection, and the client completes the delivery.
	ErrOutcomeUnknown = errors.New("the session ended before the acknowledgement, so it is unknown whether the message was delivered")
	// ErrNotRetained is the result of a QoS 1 message that a Myelin broker has delivered, but had no space to retain.
	// The error is also a *ReasonError. Publishing the message again delivers it again.
	ErrNotRetained = errors.New("the message was delivered, but not retained")
	// ErrKeepAlive means that the connection was closed because the server did not answer a PINGREQ in time.
	ErrKeepAlive = errors.New("no answer to PINGREQ")
	// ErrUnsupported is returned for a feature that the server's CONNACK declared unavailable.
	ErrUnsupported = errors.New("not supported by the server")
	// ErrSessionLost means that the server no longer has the session in which the request was made.
	ErrSessionLost = errors.New("session was lost")

	errWithdrawn      = errors.New("the request was withdrawn")
	errTokenContinued = errors.New("the server continues the authentication, which OAUTH2-JWT does not support")
)

// ReasonError is returned when the server refuses something with a reason code.
type ReasonError struct {
	// Packet is the type of the packet that contained the code.
	Packet packet.Type
	// Code is the reason code. MQTT 3.1.1 return codes are translated to MQTT 5.0 reason codes.
	Code packet.Reason
	// Reason is the Reason String, if any.
	Reason string
	// Server is the Server Reference, another server to use, if any.
	Server string
}

// Error returns a message such as `CONNACK: Not authorized (0x87): no such user`.
func (e *ReasonError) Error() string {
	s := fmt.Sprintf("%s: %s", e.Packet, e.Code)
	if e.Reason != "" {
		s += ": " + phrase.Printable(e.Reason)
	}
	if e.Server != "" {
		s += " (use " + phrase.Printable(e.Server) + ")"
	}
	return s
}

// Permanent reports whether the server refused the connection for a reason that retrying cannot fix, such as wrong
// credentials.
func (e *ReasonError) Permanent() bool {
	switch e.Code {
	case packet.BadUserNameOrPassword, packet.NotAuthorized, packet.Banned, packet.BadAuthenticationMethod,
		packet.ClientIdentifierNotValid, packet.UnsupportedProtocolVersion:
		return e.Packet == packet.CONNACK
	}
	return false
}

// SubscribeError is returned when the server refuses some filters of a SUBSCRIBE or UNSUBSCRIBE.
type SubscribeError struct {
	Packet  packet.Type
	Filters []string        // all filters of the request
	Codes   []packet.Reason // one for each filter
	Reason  string
}

// Error describes the first refused filter.
func (e *SubscribeError) Error() string {
	for i, c := range e.Codes {
		if c.Failed() && i < len(e.Filters) {
			s := fmt.Sprintf("%s: %q: %s", e.Packet, e.Filters[i], c)
			if e.Reason != "" {
				s += ": " + phrase.Printable(e.Reason)
			}
			return s
		}
	}
	return fmt.Sprintf("%s: refused", e.Packet)
}
