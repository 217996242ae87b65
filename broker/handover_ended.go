package broker

import (
	"context"

	"github.com/myelin-mqtt/myelin/internal/core/route"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/topic"
)

// The session of a group member may end with a long queue. Reading that queue from the disk would stall the other
// clients of the event loop. So the store keeps the queue under another name, and runHandovers empties it in the
// background.

// setQueueAside detaches a long queue from an ending session, so that its messages can be moved in the background. It
// reports whether it did so. In that case the store calls c, unless c is nil, once the end of the session is recorded.
func (b *Broker) setQueueAside(s *session, c store.Completer) bool {
	queue, ok := s.store.(store.Remainder)
	if !ok || !queue.SetAside(c) {
		return false
	}
	rest := newSession(s.ClientID())
	rest.store = s.store
	rest.load.Store(route.Never)
	x := &handover{from: rest}
	for _, sub := range s.subs.All() {
		f, _ := topic.ParseFilter(sub.Filter()) // it has been parsed before
		if f.Shared() && b.table.Group(f) == nil {
			x.endedGroups = append(x.endedGroups, route.Tag(f))
		}
	}
	b.handovers.mu.Lock()
	b.handovers.remainders = append(b.handovers.remainders, x)
	b.handovers.mu.Unlock()
	b.handovers.wakeUp()
	return true
}

// continueRemainder moves some messages from the oldest queue that setQueueAside has detached. It deletes the queue
// when no messages are left to move.
func (b *Broker) continueRemainder(ctx context.Context) {
	h := &b.handovers
	h.mu.Lock()
	waiting := h.remainders
	h.mu.Unlock()
	if len(waiting) == 0 {
		return
	}
	defer h.wakeUp()
	x := waiting[0]
	b.stepInBackground(ctx, x)
	if !x.finished {
		return
	}
	w := b.borrow()
	defer b.giveBack(w)
	w.endStored(x.from, nil)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.remainders = h.remainders[1:]
}

// endStored removes a session from the store. If done is false, the store will call c once it has recorded the
// removal. The parameter c may be nil.
func (w *worker) endStored(s *session, c store.Completer) (done bool) {
	rest, done := s.store.End(c, 0)
	if rest != nil { // the store could not read them before
		w.handOnTaken(s, rest)
	}
	return done
}
