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
	"github.com/myelin-mqtt/myelin/packet"
)

// Spec describes a forward.
type Spec struct {
	Name string // see CheckName
	Kind string // for people: bridge, postgres, history
	// Destination says where the messages go. It has no secret.
	Destination string
	// Filters are the subscriptions of the session. See Patient.
	Filters []store.ForwardFilter
	// Except are filters for messages that the worker leaves out. They only explain it.
	Except []string
	// MaxQueued limits the bytes of the queue, and those of the rejected messages. 0: Options.MaxQueued.
	MaxQueued int64
	// MaxAge is the age from which a message is dropped. 0: none.
	MaxAge time.Duration
	// EachNode gives each node of a cluster a session and a worker of its own. Otherwise one node runs the forward.
	EachNode bool
	// Holds marks the history. Its worker keeps messages unacknowledged for long on purpose, so their age is no sign of
	// trouble, and the broker refuses no message because of its queue.
	Holds bool
	// Settings is compared with reflect.DeepEqual. Set.Apply leaves a forward running if they are the same.
	Settings any

	// Work passes messages on until ctx ends, or until it fails. Then it is called again after a pause.
	Work func(ctx context.Context, q *Queue) error
	// Adapt compares the worker's notes with the settings before the session gets its filters. It returns the new
	// notes, and the topics whose retained messages an edit requires to be queued again. It may be nil.
	Adapt func(notes []string) (updated, topics []string)
	// Reach tests the way from this node to the destination, and returns how many steps of it have worked. It changes
	// nothing there, and may run beside Work. A cluster moves a forward that waits to a node that gets further. nil: it
	// stays.
	Reach func(context.Context) (steps int, _ error)
	// Preview describes what the forward would send for a message that its filters match. "": nothing. It may be nil.
	Preview func(*Message) (string, error)

	// Embedded says that a Go program runs it, so `myelin ctl` does not know it.
	Embedded bool
	// Stored says that it comes from the catalog. It is removed only on purpose, so that causes no warning.
	Stored bool

	// SessionID and NotePrefix keep the names of an earlier release. Both are normally empty.
	SessionID, NotePrefix string
}

// Patient returns subscriptions through which all messages wait in the queue, and are sent with QoS 1.
func Patient(filters []string) []store.ForwardFilter {
	all := make([]store.ForwardFilter, len(filters))
	for i, f := range filters {
		all[i] = store.ForwardFilter{Filter: f, QoS: packet.AtLeastOnce, Patient: true}
	}
	return all
}

// CheckName returns an error unless a forward can have a name.
func CheckName(name string) error {
	valid := name != "" && len(name) <= 64 && name != "." && name != ".."
	for _, r := range name {
		valid = valid && (('a' <= r && r <= 'z') || ('A' <= r && r <= 'Z') || ('0' <= r && r <= '9') || r == '.' || r == '_' || r == '-')
	}
	if !valid {
		return fault.WithHint(fmt.Errorf("%s is no name for a forward", fault.Quote(name)), "use up to 64 letters, digits and ._-")
	}
	return nil
}

// Reached returns the sentence for the first step of a test.
func Reached(server string, withTLS bool) string {
	if withTLS {
		return "Reached " + server + ", with TLS"
	}
	return "Reached " + server
}

// Message is a message of a queue. Its QoS and Retain are those of its publisher.
type Message struct {
	packet.Message
	// Time is when the first broker has accepted the message; see TimeProperty.
	Time time.Time
	// Client is the client identifier of its publisher, or "".
	Client string
	// Mark is its place in the queue.
	Mark Mark

	firstPosition uint64 // 0 unless Retry has queued the message again
}

// FirstPosition returns the position at which a message first entered the queue. A retry does not change it.
func FirstPosition(m *Message) uint64 { return cmp.Or(m.firstPosition, m.Mark.Position) }

// newMessage returns a message whose payload shares the memory of p. The stamp may be zero.
func newMessage(p *packet.Publish, s store.Stamp) (m Message) {
	p.View(&m.Message)
	m.Time = time.UnixMilli(s.Millis)
	if s.Millis == 0 {
		m.Time = time.Now()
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
	return m
}

// TimeProperty is the user property with which a bridge passes on the Time of a message, in Unix milliseconds.
const TimeProperty = "myelin-time"

// Mark is a place in a queue. A destination that stores it with the messages can skip those that it has already.
type Mark struct {
	Position uint64
	Millis   int64 // when this broker has accepted the message, by its wall clock
}

// Covers reports whether a destination with the mark m has the message with the mark of. The position alone would
// swallow new messages after a restore from a backup.
func (m Mark) Covers(of Mark) bool { return of.Position <= m.Position && of.Millis <= m.Millis }

// Advance returns the mark of a destination after it has written a message. Stamps are not quite in order, so it keeps
// the latest, unless the clock was set back. A message that m covers changes nothing.
func (m Mark) Advance(written Mark) Mark {
	if m.Covers(written) {
		return m
	}
	if written.Millis > m.Millis-time.Hour.Milliseconds() {
		written.Millis = max(written.Millis, m.Millis)
	}
	return written
}

// Refusal marks an error of a destination that has seen the messages: it has answered, hung up, or kept silent. Either
// can be at fault, whatever the answer says, so Queue.Batches looks for evidence.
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
