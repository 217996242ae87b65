package leaf

import (
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/dial"
)

// Direction is the way that a message takes.
type Direction int

// The directions.
const (
	Out Direction = iota // to the cluster
	In                   // from the cluster
)

func (d Direction) String() string { return [...]string{"out", "in"}[d] }

// Reason says why a message was dropped.
type Reason int

// The reasons to drop a message.
const (
	Denied   Reason = iota // by the receiver's access rules
	TooLarge               // for the receiver
	Invalid                // the receiver does not accept its topic or format
	Expired                // while it was in flight
	Slow                   // it has QoS 0, and the line is congested
	NoFilter               // no filter asks for it
	reasons
)

func (r Reason) String() string {
	return [...]string{"denied", "too_large", "invalid", "expired", "slow", "no_filter"}[r]
}

// Status describes a Link. Its counters begin with the process.
type Status struct {
	Name          string
	Up            bool
	Since         time.Time // when Up last changed
	Server        string    // of this connection, or of the last attempt
	Problem       string    // why the line is down
	DeniedFilters []string  // subscriptions that the cluster has refused
	Queued        int       // messages that the cluster has not acknowledged
	Connects      uint64
	Flows         [2]FlowStatus // by Direction
}

// FlowStatus describes one direction.
type FlowStatus struct {
	Forwarded, Retries uint64
	Dropped            [reasons]uint64 // by Reason
	Problem            string          // why the receiver refuses messages at present
}

// Status returns the current state. It may be called from any goroutine.
func (l *Link) Status() Status {
	l.mu.Lock()
	s := l.status
	l.mu.Unlock()
	s.Queued = queued(l.broker)
	return s
}

func (l *Link) update(f func(*Status)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f(&l.status)
}

// setDown records why the line is down, and returns the previous state.
func (l *Link) setDown(server dial.Target, err error) (was Status) {
	l.update(func(s *Status) {
		if was = *s; s.Up {
			s.Since = time.Now()
		}
		s.Up, s.Server, s.Problem = false, server.String(), err.Error()
		s.Flows[Out].Problem, s.Flows[In].Problem = "", ""
	})
	return was
}

func queued(b *broker.Broker) int {
	s, _ := b.Session(store.LeafID)
	return s.Queued + s.Inflight
}
