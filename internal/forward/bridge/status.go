package bridge

import (
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/neterror"
)

// Direction says whether a message travels to or from the remote broker.
type Direction int

// The directions.
const (
	Out Direction = iota // to the far end
	In                   // from the far end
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
	TooOld                 // for max_age, or for a rule with QoS 0
	Loop                   // it has been on one of the two sides before
	reasons
)

func (r Reason) String() string {
	return [...]string{"denied", "too_large", "invalid", "expired", "slow", "no_filter", "too_old", "loop"}[r]
}

// Status describes a Link, as `myelin ctl forward leaf` shows it. The counters start when the Link is created.
type Status struct {
	Name          string
	Up            bool
	Since         time.Time // when Up last changed
	Server        string    // of this connection, or of the last attempt
	Problem       string    // why the line is down
	DeniedFilters []string  // subscriptions that the far end has refused
	Queued        int       // messages that the far end has not acknowledged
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
	session, _ := l.Broker.Session(l.sessionID())
	s.Queued = session.Queued + session.Inflight
	return s
}

func (l *Link) update(f func(*Status)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f(&l.status)
}

// setDown records why the line is down.
func (l *Link) setDown(server string, err error) {
	l.update(func(s *Status) {
		if s.Up {
			s.Since = time.Now()
		}
		s.Up = false
		s.Server = server
		s.Problem = neterror.DescribeTimeout(err).Error()
		s.Flows[Out].Problem = ""
		s.Flows[In].Problem = ""
	})
}
