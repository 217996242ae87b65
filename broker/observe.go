package broker

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/myelin-mqtt/myelin/packet"
)

// Observation is something that happened to a message.
type Observation struct {
	Kind ObservationKind
	// Why says why the message was lost. It is only set for Lost and Refused.
	Why DropReason
	// ClientID is the publisher of a message that was Published or Refused, and otherwise the subscriber. It is empty
	// if the broker or the program published the message, and if the loss affects no particular session.
	ClientID string
	// Message is valid until the function returns. If a lost message was only on the disk, it is nil, or in a cluster
	// has no payload. It also has none if it was sent before Observe was called, and its session ends without having
	// acknowledged it.
	Message *packet.Publish
}

// ObservationKind is what happened to a message.
type ObservationKind uint8

// The kinds of observations.
const (
	// Published: a publisher's message was accepted.
	Published ObservationKind = iota
	// Sent: the message was written to a subscriber. It may be a retained one, or sent again.
	Sent
	// Lost: a subscriber does not get the message.
	Lost
	// Refused: a publisher's message was dropped before anyone could get it.
	Refused
)

// Observe calls f for every message until stop is called; calls that have begun may end later. f is called from any
// goroutine, must return immediately, and must not call the broker. Without an observer there is no overhead.
func (b *Broker) Observe(f func(Observation)) (stop func()) {
	return b.observers.add(&observer{f})
}

// observer is a function that Observe was called with. Its address identifies it.
type observer struct{ call func(Observation) }

// watchers is the list of functions that Observe or Tap was called with. It is replaced as a whole.
type watchers[T any] struct {
	mu  sync.Mutex // for changes
	all atomic.Pointer[[]*T]
}

// load returns nil if there are none.
func (l *watchers[T]) load() []*T {
	if all := l.all.Load(); all != nil {
		return *all
	}
	return nil
}

// add adds x until stop is called.
func (l *watchers[T]) add(x *T) (stop func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all.Store(new(append(slices.Clone(l.load()), x)))
	return sync.OnceFunc(func() { l.remove(x) })
}

func (l *watchers[T]) remove(gone *T) {
	l.mu.Lock()
	defer l.mu.Unlock()
	left := slices.DeleteFunc(slices.Clone(l.load()), func(x *T) bool { return x == gone })
	if len(left) == 0 {
		l.all.Store(nil)
		return
	}
	l.all.Store(&left)
}

// observe reports what happened to a message of s, which may be nil.
func observe(all []*observer, s *session, x Observation) {
	if s != nil {
		x.ClientID = s.ClientID()
	}
	for _, o := range all {
		o.call(x)
	}
}

// observePublished tells the observers about a message that was accepted.
func (t *worker) observePublished(m *publication) {
	if t.observers != nil {
		observe(t.observers, m.from, Observation{Kind: Published, Message: m.msg})
		for i := 1; i < len(m.run); i++ {
			observe(t.observers, m.from, Observation{Kind: Published, Message: &m.run[i].Publish})
		}
	}
}
