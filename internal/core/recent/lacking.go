package recent

import (
	"slices"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/packet"
)

// RefusedFilters are the subscriptions that the broker has refused to one client.
type RefusedFilters struct {
	ClientID string
	cause.Peer
	Count       uint64
	First, Last time.Time
	Filters     []Attempt // a few of its last connection that had any, the latest first
}

// Attempt is a message or a subscription that the broker has refused.
type Attempt struct {
	Topic  string        // name or filter, at most 256 bytes
	Code   packet.Reason // of a subscription
	QoS    packet.QoS    // of a message
	Retain bool
}

// attemptsPerClient limits the denied topics, and the refused filters, that are remembered of a client, which may try
// any number of them. A finding about denied messages clears early once the ACL allows all that are remembered.
const attemptsPerClient = 8

// withAttempt puts x first in a list of different attempts, in place. A full list loses its last entry.
func withAttempt(all []Attempt, x Attempt) []Attempt {
	all = slices.DeleteFunc(all, func(other Attempt) bool { return other == x })
	return slices.Insert(all[:min(len(all), attemptsPerClient-1)], 0, x)
}

// lacking remembers refused subscriptions by client, so that a client that keeps trying displaces no other.
type lacking struct {
	mu      sync.Mutex // may be locked while any other lock is held
	clients keyedRing[string, RefusedFilters]
}

func (l *lacking) add(e *event.Event, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	x := l.clients.find(e.ClientID)
	if x == nil {
		x = l.clients.insert(e.ClientID, ringSize)
		*x = RefusedFilters{ClientID: e.ClientID, First: now}
	}
	if x.Address != e.Address {
		x.Filters = nil
	}
	x.Filters = withAttempt(x.Filters, Attempt{Topic: cut(e.Topic), Code: e.Code})
	x.Peer = cause.Peer{User: cut(e.Username), Address: e.Address}
	x.Last = now
	x.Count++
}

// RefusedFilters returns the clients with refused subscriptions, in no order.
func (m *Memory) RefusedFilters() (all []RefusedFilters) {
	m.lacking.mu.Lock()
	defer m.lacking.mu.Unlock()
	for _, x := range m.lacking.clients.all {
		x.value.Filters = slices.Clone(x.value.Filters)
		all = append(all, x.value)
	}
	return all
}
