// Package outcome keeps the ledger of tracked messages, which says what became of each message for each recipient.
//
// A store owns one Ledger. It opens a row in the commit that queues a message, and closes the row in the commit that
// removes the message. Queries read the ledger, and the broker publishes the closed rows afterwards. The ledger reads
// no clock and does no I/O. Start with Ledger.
package outcome

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/packet"
)

// Prefix is put before the topic of a tracked message to get the topic of its outcomes.
const Prefix = "$outcomes/"

// ID identifies a tracked message. IDs sort by the time at which their messages were accepted. The zero ID means that
// a message is not tracked.
type ID [16]byte

// NewID returns the ID for a message that is accepted at the given time.
func NewID(at time.Time, random uint64) (id ID) {
	binary.BigEndian.PutUint64(id[:], uint64(at.UnixNano()))
	binary.BigEndian.PutUint64(id[8:], random)
	return id
}

// String returns 32 hexadecimal digits.
func (id ID) String() string { return hex.EncodeToString(id[:]) }

// MarshalText implements encoding.TextMarshaler.
func (id ID) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, id[:]), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (id *ID) UnmarshalText(text []byte) error {
	b, err := hex.AppendDecode(nil, text)
	if err != nil || len(b) != len(id) {
		return errors.New("the ID of a message has 32 hexadecimal digits")
	}
	*id = ID(b)
	return nil
}

// Compare sorts older messages first.
func (id ID) Compare(other ID) int { return bytes.Compare(id[:], other[:]) }

// State says whether a recipient has got a message. The numbers are stored.
type State uint8

// The states. All except Waiting are final.
const (
	Waiting      State = iota // the message is queued or in flight
	Acknowledged              // the recipient has answered with a PUBACK or PUBREC
	Rejected                  // that answer had an error code
	Sent                      // it was sent with QoS 0, which has no answer
	Dropped                   // the broker has given it up
	Unmatched                 // it had no recipient
	states
)

var stateNames = [states]string{"waiting", "acknowledged", "rejected", "sent", "dropped", "unmatched"}

// String returns the name that users see.
func (s State) String() string { return stateNames[s] }

// ParseState returns the state with the given name.
func ParseState(name string) (s State, ok bool) {
	i := slices.Index(stateNames[:], name)
	return State(max(i, 0)), i >= 0
}

// Reason says why a message was dropped. It is an event.DropReason, or one of the constants below. The numbers are
// stored.
type Reason uint8

// The reasons that only outcomes have.
const (
	// Untracked means that the message was queued, but its recipient has used up its share of the ledger.
	Untracked Reason = 0xFB + iota
	// Replaced means that the message was withdrawn in favour of a later one; see Head.Latest.
	Replaced
	// Offline means that the recipient was not connected, and the message is not of a kind that is queued for it.
	Offline
	// BrokerFailed means that the broker or node crashed during a delivery that bypassed the store.
	BrokerFailed
	// Unknown means that the message has left the store, and no reason was recorded.
	Unknown
)

// String returns the name that users see.
func (r Reason) String() string {
	switch r {
	case Untracked:
		return "untracked"
	case Replaced:
		return "replaced"
	case Offline:
		return "offline"
	case BrokerFailed:
		return "broker failed"
	}
	return event.DropReason(r).String()
}

// Fate is what became of one copy of a message, or of all copies for one recipient.
type Fate struct {
	State     State
	Code      packet.Reason // only if Rejected
	Reason    Reason        // only if Dropped
	Uncertain bool          // only if Dropped: the recipient may have the message, or may still get it
	Retained  bool          // only if Unmatched
}

// Answer returns the fate of a message whose recipient has answered with this reason code.
func Answer(code packet.Reason) Fate {
	if code.Failed() {
		return Fate{State: Rejected, Code: code}
	}
	return Fate{State: Acknowledged}
}

// Drop returns the fate of a dropped message. possiblySent says that the recipient may have got it before.
func Drop[R Reason | event.DropReason](why R, possiblySent bool) Fate {
	return Fate{State: Dropped, Reason: Reason(why), Uncertain: possiblySent}
}

// isAnswer reports whether the fate comes from the recipient.
func (f Fate) isAnswer() bool { return f.State == Acknowledged || f.State == Rejected }

// and returns the fate of a recipient whose earlier copies had the fate f, and whose next copy has the fate next.
func (f Fate) and(next Fate) Fate {
	switch {
	case next.State != Dropped:
		return next
	case f.State == Sent:
		return f
	}
	next.Uncertain = next.Uncertain || f.Uncertain
	return next
}

// Head describes a tracked message. It has nothing of the payload, which may be a secret.
type Head struct {
	ID          ID
	Topic       string
	Published   int64  // in Unix milliseconds
	Sender      string // a client ID, or the name of a caller of the API; empty for the program itself
	Correlation []byte
	PacketID    uint16 // only from an MQTT 3.x sender, which has no correlation data
	Retain      bool   // it was published with the RETAIN flag
	Latest      bool   // it replaces the earlier messages of its topic that wait
	Replaced    bool   // a later message has done so
}

// Key names a row of the ledger. Client is empty if the row has no recipient.
type Key struct {
	ID     ID     `json:"id"`
	Client string `json:"client"`
}

// compare returns the order of lists: the newest message first, and its recipients by name.
func (k Key) compare(other Key) int {
	return cmp.Or(other.ID.Compare(k.ID), cmp.Compare(k.Client, other.Client))
}

// Outcome says what became of a tracked message for one recipient. Its JSON form is the payload on $outcomes/TOPIC. An
// outcome may be published more than once. The repeats are identical, and ID and Client identify them.
type Outcome struct {
	ID                string    `json:"id" doc:"Identifies the message: 32 hexadecimal digits."`
	Topic             string    `json:"topic" doc:"Topic of the message."`
	Published         time.Time `json:"published" wide:"1" doc:"When the broker accepted the message."`
	Sender            string    `json:"sender,omitempty" wide:"1" doc:"Client ID of the publisher, or $api/ and the name of a caller of the API."`
	Correlation       string    `json:"correlation,omitempty" wide:"1" doc:"Correlation data of the message, if it is UTF-8."`
	CorrelationBase64 []byte    `json:"correlation_base64,omitempty" wide:"1" doc:"Correlation data in base64, if it is not UTF-8."`
	PacketID          int       `json:"packet_id,omitempty" wide:"1" doc:"Packet ID with which an MQTT 3.1.1 client published the message."`
	Client            string    `json:"client,omitempty" doc:"Client ID of the recipient. Omitted if there was none."`
	Time              time.Time `json:"time,omitzero" doc:"When the outcome became final."`
	State             string    `json:"state" enum:"waiting,acknowledged,rejected,sent,dropped,unmatched" doc:"What became of the message. Waiting includes messages in flight, and is never published. Sent applies to QoS 0."`
	Code              int       `json:"code,omitempty" doc:"Reason code of a rejection."`
	Reason            string    `json:"reason,omitempty" doc:"Why the message was dropped."`
	Uncertain         bool      `json:"uncertain,omitempty" doc:"The message was dropped, but may have been sent before, or is still retained."`
	Retained          bool      `json:"retained,omitempty" wide:"1" doc:"The message had no recipient, but is retained for later subscribers."`
}

// outcome returns the outcome for one recipient. closed is in Unix milliseconds, and is ignored while it waits.
func (h *Head) outcome(client string, f Fate, closed int64) Outcome {
	o := Outcome{
		ID: h.ID.String(), Topic: h.Topic, Published: time.UnixMilli(h.Published).UTC(), Sender: h.Sender, PacketID: int(h.PacketID),
		Client: client, State: f.State.String(), Code: int(f.Code), Uncertain: f.Uncertain, Retained: f.Retained,
	}
	if utf8.Valid(h.Correlation) {
		o.Correlation = string(h.Correlation)
	} else {
		o.CorrelationBase64 = h.Correlation
	}
	if f.State != Waiting {
		o.Time = time.UnixMilli(closed).UTC()
	}
	if f.State == Dropped {
		o.Reason = f.Reason.String()
	}
	return o
}
