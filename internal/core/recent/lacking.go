package recent

import (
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
	Filters     []RefusedFilter // a few of its last connection that had any, the latest first
}

// RefusedFilter is a topic filter of at most 256 bytes, and why it was refused.
type RefusedFilter struct {
	Filter string
	Code   packet.Reason
}

const filtersPerClient = 4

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
	filters := []RefusedFilter{{cut(e.Topic), e.Code}} // readers share the old slice
	for _, f := range x.Filters {
		if x.Address == e.Address && f != filters[0] && len(filters) < filtersPerClient {
			filters = append(filters, f)
		}
	}
	x.Filters = filters
	x.Peer = cause.Peer{User: cut(e.Username), Address: e.Address}
	x.Last = now
	x.Count++
}

// RefusedFilters returns the clients with refused subscriptions, in no order.
func (m *Memory) RefusedFilters() (all []RefusedFilters) {
	m.lacking.mu.Lock()
	defer m.lacking.mu.Unlock()
	for _, x := range m.lacking.clients.all {
		all = append(all, x.value)
	}
	return all
}
