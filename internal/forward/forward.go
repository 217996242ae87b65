// Package forward passes messages on to other systems. A forward is a durable session of the broker itself, and
// a worker that reads it. The worker acknowledges a message when its destination has it.
//
// A Set runs the forwards of a broker, each by its Spec. A worker gets a Queue. A bridge speaks MQTT on Queue.Connect;
// all other workers call Queue.Batches, which fetches directly. The packages below this one are the workers.
package forward

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
	"github.com/myelin-mqtt/myelin/packet"
)

// DropSecret is the key in Status.Drops for the messages that Spec.Secrets describes.
const DropSecret = "secret"

// Spec describes a forward.
type Spec struct {
	Name string // see CheckName
	Kind string // for people: bridge, postgres, history
	// Destination says where the messages go. It has no secret.
	Destination string
	// Filters are the subscriptions of the session. See Patient.
	Filters []store.ForwardFilter
	// Except lists filters for the messages that the worker leaves out. The queue does not apply them; the worker does.
	Except []string
	// Secrets reports whether the worker leaves out some or all messages of a topic because they name a secret. The
	// worker counts them as DropSecret. Secrets may be nil.
	Secrets func(topic string) (some, all bool)
	// MaxQueued limits the bytes in the queue and, separately, the bytes of the rejected messages. If it is 0,
	// Options.MaxQueued applies.
	MaxQueued int64
	// MaxAge is the age at which a waiting message is dropped. 0 means no limit.
	MaxAge time.Duration
	// EachNode gives each node of a cluster a session and a worker of its own. Otherwise one node runs the forward.
	EachNode bool
	// IsBridge makes the forward a recipient of tracked messages.
	IsBridge bool
	// Holds is set for the history, whose worker deliberately leaves messages unacknowledged for a long time. Old
	// messages are then no sign of trouble, and the broker never refuses a message because of this queue.
	Holds bool
	// Settings is the forward's configuration. Set.Apply leaves a forward running if the old and new values are equal
	// according to reflect.DeepEqual.
	Settings any

	// Work passes messages on until ctx ends, or until it fails. Then it is called again after a pause.
	Work func(ctx context.Context, q *Queue) error
	// Adapt compares the worker's notes with the settings before the session gets its filters. It returns the new
	// notes, and the topics whose retained messages an edit requires to be queued again. It may be nil.
	Adapt func(notes []string) (updated, topics []string)
	// Reach tests the connection from this node to the destination, and returns how many steps of the test succeeded.
	// It changes nothing at the destination, and may run concurrently with Work. A cluster moves a waiting forward to a
	// node that passes more steps. If Reach is nil, the forward is not moved.
	Reach func(context.Context) (steps int, _ error)
	// Preview describes what the forward would send for a message that matches its filters, or returns "" if it would
	// send nothing. Preview may be nil.
	Preview func(*Message) (string, error)

	// Embedded is set if a Go program runs the forward, so that `myelin ctl` cannot manage it.
	Embedded bool
	// Stored is set if the forward comes from the catalog. Removing such a forward is always deliberate, and causes no
	// warning.
	Stored bool

	// SessionID and NotePrefix override the default names, for data from an earlier release. Both are normally empty.
	SessionID, NotePrefix string
}

// Patient returns subscriptions that queue every matching message, even with QoS 0, and deliver it with QoS 1.
func Patient(filters []string) []store.ForwardFilter {
	all := make([]store.ForwardFilter, len(filters))
	for i, f := range filters {
		all[i] = store.ForwardFilter{Filter: f, QoS: packet.AtLeastOnce, Patient: true}
	}
	return all
}

// CheckName returns an error if name is not a valid name for a forward.
func CheckName(name string) error {
	valid := name != "" && len(name) <= 64 && name != "." && name != ".."
	for _, r := range name {
		alphanumeric := ('a' <= r && r <= 'z') || ('A' <= r && r <= 'Z') || ('0' <= r && r <= '9')
		valid = valid && (alphanumeric || r == '.' || r == '_' || r == '-')
	}
	if !valid {
		return fault.WithHint(fmt.Errorf("%s is not a valid forward name", fault.Quote(name)), "use up to 64 letters, digits and ._-")
	}
	return nil
}

// Reached returns the sentence with which a connection test reports that it has reached the server.
func Reached(server string, withTLS bool) string {
	if withTLS {
		return "Reached " + server + ", with TLS"
	}
	return "Reached " + server
}

// Message is a message from a queue. QoS and Retain have the values that the publisher set.
type Message struct {
	packet.Message
	// Time is when the first broker has accepted the message; see TimeProperty.
	Time time.Time
	// Client is the client identifier of its publisher, or "".
	Client string
	// Mark is its place in the queue.
	Mark Mark

	firstPosition uint64 // 0 unless Retry has queued the message again
	lsn           uint64 // identifies the message in the store
	stored        bool   // false if the message has bypassed the store
}

// FirstPosition returns the position at which a message first entered the queue. A retry does not change it.
func FirstPosition(m *Message) uint64 { return cmp.Or(m.firstPosition, m.Mark.Position) }

// newMessage returns a message whose payload shares the memory of p. The stamp may be zero.
func newMessage(p *packet.Publish, s store.Stamp) (m Message) {
	m.view(p, s, time.Now())
	return m
}

// view sets the exported fields of m, as newMessage does. now replaces the time of a zero stamp.
func (m *Message) view(p *packet.Publish, s store.Stamp, now time.Time) {
	p.View(&m.Message)
	m.Time = time.UnixMilli(s.Millis)
	if s.Millis == 0 {
		m.Time = now
	}
	m.Client = s.Publisher
	m.Mark = Mark{s.Position, s.Millis}
	for _, u := range m.User {
		if u.Key != TimeProperty {
			continue
		}
		if ms, err := strconv.ParseInt(u.Value, 10, 64); err == nil && ms > 0 && ms < m.Time.UnixMilli() {
			m.Time = time.UnixMilli(ms)
		}
	}
}

// TimeProperty is the user property with which a bridge passes on the Time of a message, in Unix milliseconds.
const TimeProperty = reading.TimeProperty

// Mark is a place in a queue. A destination that stores its mark together with the messages can skip duplicates.
type Mark struct {
	Position uint64
	Millis   int64 // when this broker has accepted the message, by its wall clock
}

// Covers reports whether a destination that has reached m already has the message with the given mark. The answer is
// reliable only if both marks are from the same copy of the data directory: a clone or a restore reuses positions.
func (m Mark) Covers(of Mark) bool { return of.Position <= m.Position && of.Millis <= m.Millis }

// Advance returns a destination's new mark after it has written a message. Timestamps can be slightly out of order, so
// Advance keeps the later time, unless the clock was set back by an hour or more. If m already covers the message,
// Advance returns m.
func (m Mark) Advance(written Mark) Mark {
	if m.Covers(written) {
		return m
	}
	if written.Millis > m.Millis-time.Hour.Milliseconds() {
		written.Millis = max(written.Millis, m.Millis)
	}
	return written
}

// Refusal marks an error that occurred after the messages reached the destination: it answered with an error, hung up,
// or timed out. A message or the destination may be at fault, so Queue.Batches tries to find out which.
func Refusal(err error) error { return refusal{err} }

type refusal struct{ error }

func (r refusal) Unwrap() error { return r.error }

// IsRefusal reports whether Refusal has marked an error.
func IsRefusal(err error) bool { return errors.As(err, new(refusal)) }

// Rejection marks an error that is certainly the fault of a message, such as an expression that fails for it.
func Rejection(err error) error { return rejection{err} }

type rejection struct{ error }

func (r rejection) Unwrap() error { return r.error }

// IsRejection reports whether Rejection has marked an error.
func IsRejection(err error) bool { return errors.As(err, new(rejection)) }
