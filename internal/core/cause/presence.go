package cause

import (
	"strings"

	"github.com/myelin-mqtt/myelin/packet"
)

// Presence messages, the history and last-seen.jsonl store the end of a connection as one of these reasons.
const (
	ReasonDisconnected = "disconnected"
	ReasonLost         = "connection lost"
	ReasonKeepAlive    = "keep alive timeout"
	ReasonTakenOver    = "taken over"
	ReasonClosedBy     = "closed by the broker: " // a text follows

	// Revoked follows ReasonClosedBy if the client would no longer be accepted.
	Revoked = "the credentials are no longer valid"
)

// OfPresence converts the reason in a presence message, such as ReasonLost, to a Cause. An empty reason gives the zero
// Cause.
func OfPresence(reason string) Cause {
	c := Cause{Code: packet.UnspecifiedError, Text: reason}
	switch {
	case reason == "":
		return Cause{}
	case reason == ReasonLost:
		c.Kind = Closed
	case reason == ReasonKeepAlive:
		c.Kind = KeepAlive
	case reason == ReasonTakenOver:
		c.Kind = TakenOver
	case strings.HasPrefix(reason, ReasonClosedBy):
		c.Kind = ThrownOut
	}
	return c
}

// IsByOperator reports whether an administrator has ended the connection, which is no fault of the client.
func (c Cause) IsByOperator() bool {
	return c.Kind == ThrownOut && (c.Code == packet.AdministrativeAction || c.Text == Revoked)
}
