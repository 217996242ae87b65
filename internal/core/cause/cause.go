// Package cause describes why a connection was refused or ended. The broker records a structured Cause at the point of
// failure, and the Cause is turned into text only for display. Start with Cause, then read words.go.
package cause

import (
	"errors"

	"github.com/myelin-mqtt/myelin/packet"
)

// Kind classifies a Cause. Cluster nodes exchange these values, so they must not change.
type Kind string

// The reasons for refusing a CONNECT. Failures before the CONNECT are in handshake.go.
const (
	// Other is a cause without a kind of its own. Only its reason code and its text describe it.
	Other           Kind = ""
	BadLogin        Kind = "bad login"
	WillDenied      Kind = "will denied"
	IdentifierInUse Kind = "identifier in use"
)

// The ways in which an established connection ends.
const (
	Closed     Kind = "closed"      // the socket has ended without a DISCONNECT
	CutPublish Kind = "cut publish" // the socket was closed in the middle of a PUBLISH
	KeepAlive  Kind = "keep alive"  // nothing has arrived in time
	TakenOver  Kind = "taken over"
	Goodbye    Kind = "goodbye"    // the client sent a DISCONNECT with a code other than Success
	NoPing     Kind = "no ping"    // the keep alive expired although the client's host still acknowledged data
	Stalled    Kind = "stalled"    // the keep alive expired in the middle of a packet
	ThrownOut  Kind = "thrown out" // the broker closed the connection for another reason
	SentAway   Kind = "sent away"  // the broker is shutting down
)

// Vanished reports whether a connection can end in this way because the client switched itself off.
func (k Kind) Vanished() bool {
	return k == Closed || k == KeepAlive || k == NoPing || k == Stalled || k == TakenOver
}

// WrongLogin is the text of a BadLogin that has no further details.
const WrongLogin = "user name or password is wrong"

// NeedsTLS is the text of the refusal of a user that may not connect without TLS. The web UI recognizes it.
const NeedsTLS = "the user must connect with TLS, or be marked plain"

// Cause describes why a connection was refused or ended.
type Cause struct {
	Kind    Kind          `json:",omitempty"`
	Code    packet.Reason `json:",omitempty"`
	Text    string        `json:",omitempty"` // as in the log
	Topic   string        `json:",omitempty"` // the will's topic, for WillDenied
	Rule    string        `json:",omitempty"` // the access rule that denied the will
	Rival   Peer          `json:",omitzero"`  // the other client, for IdentifierInUse and TakenOver
	Flaw    string        `json:",omitempty"` // why the client may refuse the broker's certificate, see FlawNoter
	Invalid string        `json:",omitempty"` // the topic of the invalid message, for ThrownOut

	StrayByte bool   `json:",omitempty"` // the client was ThrownOut for a byte that seems left over from a packet
	Preceding string `json:",omitempty"` // the topic of the last recorded message before that byte
}

// Peer identifies a client by user name and address. Unknown fields are empty.
type Peer struct {
	User    string `json:",omitempty"`
	Address string `json:",omitempty"`
}

// Error is an error that carries a Kind.
type Error interface {
	error
	CauseKind() Kind
}

// KindOf returns the kind of the first Error in the tree of err, or Other.
func KindOf(err error) Kind {
	if known, ok := errors.AsType[Error](err); ok {
		return known.CauseKind()
	}
	return Other
}

// Words is the human-readable description of a cause. Seen states what the broker observed. Usually gives the most
// likely explanation, and may be empty.
type Words struct{ Seen, Usually string }
