// Package mem is a store in memory. Every call completes at once, and nothing survives the end of the process. Start
// with Engine.Publish.
package mem

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"unique"

	"github.com/myelin-mqtt/myelin/internal/base/budget"
	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// Options configure an Engine.
type Options struct {
	// Limits apply to the queues of the sessions.
	Limits session.Limits
	// Memory determines the burst room.
	Memory budget.Memory
	// Now returns the time in Unix seconds. If it is nil, messages expire only in Next.
	Now func() uint32
	// Forwards has the sessions with limits of their own. It may be nil.
	Forwards *store.Forwards
	// MaxRetained and MaxRetainedBytes limit the retained messages; 0 means no limit. A message above a limit is
	// delivered, but not retained; OnDrop is called, and the message that it should have replaced is removed.
	MaxRetained      int
	MaxRetainedBytes int64
	// NoRetain turns off retained messages.
	NoRetain bool
	// OnDrop is called for every message that is dropped because of a limit, because it expired or because its session
	// ended. clientID is "" for a retained message. OnDrop must not block and must not call the engine. It may be nil.
	OnDrop func(clientID string, m *packet.Publish, why store.Reason)
	// OnOutcomes is called when the ledger has new outcomes to publish. The rules for OnDrop apply to it too.
	OnOutcomes func()
	// Wall returns the time for outcomes. nil means time.Now.
	Wall func() time.Time
}

// Engine is a store.Engine in memory.
type Engine struct {
	o           Options
	burstMemory budget.Memory // see freeBurstRoom
	lsn         atomic.Uint64

	retainedMu sync.Mutex // serializes changes of RetainedMessages
	store.RetainedMessages

	ledgerMu sync.Mutex // serializes changes of ledger
	ledger   *outcome.Ledger

	mu       sync.Mutex // guards sessions
	sessions map[string]*queue

	// ending is locked for Leave, and read-locked while messages are given to members of shared subscriptions.
	ending sync.RWMutex

	earliestMu sync.Mutex
	earliest   session.Earliest // of all queues

	excessMessages, excessBytes atomic.Int64
	propertyBytes               atomic.Int64 // of all queued messages

	queued, queuedBytes atomic.Int64
	dropped, expired    atomic.Uint64
	largest             store.LargestQueues[*queue]
}

// Open returns an empty store.
func Open(o Options) *Engine {
	if o.OnDrop == nil {
		o.OnDrop = func(string, *packet.Publish, store.Reason) {}
	}
	if o.Now == nil {
		o.Now = func() uint32 { return 0 }
	}
	if o.OnOutcomes == nil {
		o.OnOutcomes = func() {}
	}
	if o.Wall == nil {
		o.Wall = time.Now
	}
	e := &Engine{o: o, burstMemory: o.Memory.OrMachine(), sessions: map[string]*queue{}}
	e.ledger = e.newLedger()
	e.LimitRetained(o.MaxRetained, o.MaxRetainedBytes)
	return e
}

// Publish implements store.Engine.
func (e *Engine) Publish(m *packet.Publish, to []store.Target, in store.Inbound, _ store.Completer, _ uint64) (done bool, err error) {
	if slices.ContainsFunc(to, func(t store.Target) bool { return t.Flags&store.Shared != 0 }) {
		e.ending.RLock()
		defer e.ending.RUnlock()
		if slices.ContainsFunc(to, func(t store.Target) bool { return t.Flags&store.Shared != 0 && t.To.(*queue).left }) {
			return true, store.ErrMemberEnded
		}
	}
	if t := in.Tracking; t != nil && !t.Fits(e.ledger, to, func(s store.Session) string { return s.(*queue).id }) {
		return true, store.ErrLedgerFull
	}
	var o session.Offer
	if len(to) > 0 {
		o = to[0].To.(*queue).offer(m, in.Kind(m))
	}
	if e.o.Limits.MayRefuse(o.Kind) {
		for i := range to {
			if err := to[i].To.(*queue).refuses(o); err != nil {
				return true, err
			}
		}
	}
	if in.Retains(m, e.o.NoRetain) {
		if fits := e.retain(m); !fits && in.Kind(m) == session.Refusable {
			err = store.ErrNotRetained
		}
	}
	if t := in.Tracking; t != nil {
		e.beginTracked(t, to)
		defer e.releaseRows(t.Head.ID, to)
	}
	for i := range to {
		to[i].To.(*queue).put(m, &to[i], o)
	}
	return true, err
}

// HandOn implements store.Engine.
func (e *Engine) HandOn(from store.Session, moves []store.Move) {
	e.ending.RLock()
	defer e.ending.RUnlock()
	queued := map[uint64]*store.Move{}
	for i := range moves {
		switch x := &moves[i]; {
		case x.To.To != nil && x.To.To.(*queue).left:
		case x.Taken:
			x.Done = true
		default:
			queued[x.LSN] = x
		}
	}
	if q, ok := from.(*queue); ok && len(queued) > 0 {
		q.mu.Lock()
		q.remove(func(d *store.Delivery) (gone, last bool) {
			x := queued[d.LSN]
			delete(queued, d.LSN)
			if x != nil {
				x.Done = true
			}
			return x != nil, len(queued) == 0
		})
		q.unlock()
	}
	for i := range moves {
		if x := &moves[i]; x.Done {
			e.finishMove(from, x)
		}
	}
}

// finishMove gives a message that has left its queue to the new member, together with its row.
func (e *Engine) finishMove(from store.Session, x *store.Move) {
	isTracked := store.IsTracked(x.Msg)
	if isTracked {
		e.changeLedger(func() { x.MoveRow(e.ledger, outcome.Copy{Position: x.LSN}) })
		if from != nil {
			from.Ack(x.LSN) // its row has gone, so the queue only forgets it
		}
	}
	q, ok := x.To.To.(*queue)
	if !ok {
		return
	}
	q.put(x.Msg, &x.To, q.offer(x.Msg, session.Irreplaceable))
	if isTracked {
		e.releaseRows(store.TrackedID(x.Msg), []store.Target{x.To})
	}
}

// DropExpired implements store.Sweeper.
func (e *Engine) DropExpired() {
	e.earliestMu.Lock()
	search := e.earliest.Reset(e.o.Now())
	e.earliestMu.Unlock()
	if !search {
		return
	}
	e.mu.Lock()
	all := slices.Collect(maps.Values(e.sessions))
	e.mu.Unlock()
	for _, q := range all {
		q.mu.Lock()
		q.DropExpired()
		e.noteDeadline(uint32(q.earliest))
		q.unlock()
	}
}

func (e *Engine) noteDeadline(deadline uint32) {
	if deadline != 0 {
		e.earliestMu.Lock()
		e.earliest.Add(deadline)
		e.earliestMu.Unlock()
	}
}

// retain replaces or removes the retained message of a topic. [MQTT-3.3.1-5] [MQTT-3.3.1-6] [MQTT-3.3.1-7]
func (e *Engine) retain(m *packet.Publish) (fits bool) {
	e.retainedMu.Lock()
	defer e.retainedMu.Unlock()
	if len(m.Payload()) == 0 {
		e.RemoveRetained(string(m.Topic()))
	} else if stored, _ := e.SetRetained(m); !stored {
		e.o.OnDrop("", m, store.RetainedFull)
		return false
	} else {
		e.TrimPresence(m)
	}
	return true
}

// ExpireRetained implements store.Engine.
func (e *Engine) ExpireRetained(m *packet.Publish) {
	wasCurrent := e.unretain(m)
	if wasCurrent {
		e.expired.Add(1)
		e.o.OnDrop("", m, store.Expired)
	}
}

// unretain removes a retained message, and reports whether it was still the current one of its topic.
func (e *Engine) unretain(m *packet.Publish) bool {
	topic := string(m.Topic())
	e.retainedMu.Lock()
	defer e.retainedMu.Unlock()
	if e.RetainedMessage(topic) != m {
		return false
	}
	return e.RemoveRetained(topic)
}

// Claim implements store.Engine.
func (e *Engine) Claim(r store.ClaimRequest, s store.Sink) {
	var discarded *queue
	e.mu.Lock()
	q := e.sessions[r.ClientID]
	if r.Clean {
		delete(e.sessions, r.ClientID)
		discarded = q
		q = nil
	}
	resumed := q != nil
	if q == nil && r.Expiry > 0 {
		q = &queue{e: e, id: r.ClientID}
		e.sessions[r.ClientID] = q
	}
	e.mu.Unlock()
	if q != nil {
		q.Identify(r.Connection)
	}
	if discarded != nil {
		discarded.end(false)
	}
	switch {
	case q == nil:
		s.Claimed(nil, nil, nil)
	case resumed:
		n, _ := q.Queued()
		q.attach(s)
		s.Claimed(q, &store.State{Queued: n}, nil)
	default:
		q.attach(s)
		s.Claimed(q, nil, nil)
	}
}

// LastClient implements store.ClientKeeper. owner is always empty: every session in memory began with a connection, so
// the last Connection is known and is enough.
func (e *Engine) LastClient(clientID string) (owner string, last store.Connection, ok bool) {
	e.mu.Lock()
	q := e.sessions[clientID]
	e.mu.Unlock()
	if q == nil {
		return "", last, false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.client == (unique.Handle[store.Connection]{}) { // Claim has yet to set it
		return "", last, false
	}
	return "", q.client.Value(), true
}

// Stats implements store.Engine.
func (e *Engine) Stats() store.Stats {
	e.mu.Lock()
	n := len(e.sessions)
	e.mu.Unlock()
	retained, retainedBytes, retainedProps := e.RetainedSize()
	return store.Stats{
		Sessions: n, Queued: int(e.queued.Load()), QueuedBytes: e.queuedBytes.Load(),
		Retained: retained, RetainedBytes: retainedBytes, RetainedProps: retainedProps,
		Dropped: e.dropped.Load(), Expired: e.expired.Load(), Free: -1,
	}
}

// Recover implements store.Engine. There are never any stored sessions.
func (e *Engine) Recover(func(*store.StoredSession) bool) error { return nil }

// Close implements store.Engine.
func (e *Engine) Close(context.Context) error { return nil }

// Oldest implements store.Peeker.
func (e *Engine) Oldest(clientID string) *packet.Publish {
	e.mu.Lock()
	q := e.sessions[clientID]
	e.mu.Unlock()
	if q == nil {
		return nil
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.n() == 0 {
		return nil
	}
	return q.items[q.head].Msg
}
