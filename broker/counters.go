package broker

import (
	"sync/atomic"

	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/internal/core/snapshot"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/transport"
	"github.com/myelin-mqtt/myelin/packet"
)

// stats are the broker's counters.
type stats struct {
	snapshot.Counters
	drops      [event.DropReasons]atomic.Uint64
	lastLogged [event.DropReasons]atomic.Int64 // when the last loss that affects no session was logged, by Broker.now
}

// counts are the counters that a worker accumulates during one turn of its event loop.
type counts struct {
	snapshot.Turn
	listener   *transport.Listener   // the listener of the last call of countsFor
	ofListener *snapshot.TurnTraffic // that listener's element of ByListener

	messages, payload uint64 // from the client whose input is handled
}

// ownCounts returns the counters for the broker's own messages.
func (w *worker) ownCounts() *snapshot.TurnTraffic { return &w.counts.ByListener[0] }

// countsFor returns the counters for a connection. It is small enough to be inlined.
func (w *worker) countsFor(c *transport.Conn) *snapshot.TurnTraffic {
	if c.Listener() != w.counts.listener {
		w.findCounts(c)
	}
	return w.counts.ofListener
}

// findCounts looks up the counters for the listener of a connection, and caches them in w.counts.
func (w *worker) findCounts(c *transport.Conn) {
	ln := c.Listener()
	for len(w.counts.ByListener) <= ln.Number() {
		w.counts.ByListener = append(w.counts.ByListener, snapshot.TurnTraffic{})
	}
	f := &w.counts.ByListener[ln.Number()]
	switch {
	case f.To != nil:
	case ln.URL() == store.ForwardListener: // Stats does not list it
		f.To = w.ownCounts().To
	default:
		f.To = &stateOf(ln).traffic
	}
	w.counts.listener = ln
	w.counts.ofListener = f
}

// countPublish counts a message from the client whose input is handled. It is small enough to be inlined.
func (w *worker) countPublish(listener *snapshot.TurnTraffic, p *packet.Publish) {
	listener.Received(p)
	w.counts.messages++
	w.counts.payload += uint64(len(p.Payload()))
}

// Flushing implements transport.Handler.
func (*handler) Flushing(tt *transport.Turn) { tt.Local.(*worker).counts.Flush() }

// Flushed implements transport.Handler.
func (*handler) Flushed(tt *transport.Turn) { tt.Local.(*worker).counts.Flushed(tt) }

// Inflight returns the number of QoS 1 and 2 messages sent but not yet fully acknowledged, across all sessions.
func (b *Broker) Inflight() (n int) {
	b.registry.eachSession(func(s *session) { n += s.view().inflight })
	return n
}
