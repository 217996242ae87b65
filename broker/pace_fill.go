package broker

import (
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/route"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// measureQueues puts into t.fills how full the queues of a message's subscribers are, if they are connected or expected
// back. An absent one whose queue is full loses messages already, and waiting would not save them.
func (t *worker) measureQueues(o *store.Offer, e *route.Entry[*session]) {
	o.Started = 0
	if at := t.b.pacing.resumed.Load(); t.nowNano-at < int64(store.AwayLimit) {
		o.Started = at
	}
	t.measureOwnQueues(o, e)
	if t.b.cluster != nil {
		o.Crowd = int(t.b.pacing.count.Load())
		t.fills = t.b.cluster.Fills(*o, t.fills)
	}
	t.fills = slices.DeleteFunc(t.fills, func(f store.Fill) bool { return f.Away && f.Percent >= holdAllFrom })
}

// measureOwnQueues is measureQueues without what a cluster has.
func (t *worker) measureOwnQueues(o *store.Offer, e *route.Entry[*session]) {
	t.fills, t.hasTotals = t.fills[:0], false
	t.beginReadCheck(o.Topic)
	o.Groups = len(e.Groups)
	for i := range e.Subs {
		sub, _ := e.For(&e.Subs[i], e.Subs[i].To.ClientID() == o.Publisher)
		if f, ok := t.fillOf(sub, o); ok {
			t.fills = append(t.fills, f)
		}
	}
	for _, g := range e.Groups {
		var group store.GroupFill
		members := g.Members()
		for i := range members {
			switch f, ok := t.fillOf(&members[i], o); {
			case ok && t.b.cluster != nil: // it chooses a member without knowing its socket
				t.fills = append(t.fills, f)
			case ok:
				group.Add(f)
			}
		}
		if group.Members > 0 {
			group.Of = "$share/" + g.Name() + "/" + g.Filter().Filter
			t.fills = append(t.fills, group.Fill)
		}
	}
}

// fillOf returns how full the queue of a subscriber is with a message. ok is false if the message does not go there, if
// no publisher waits for this subscriber, or if the cluster has the queue. sub may be nil.
func (t *worker) fillOf(sub *route.Sub[*session], o *store.Offer) (f store.Fill, ok bool) {
	if sub == nil || sub.To.forward {
		return f, false
	}
	s := sub.To
	if s.load.Load() < 0 {
		return t.awayFill(sub, o)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case !s.reachable() || t.readCheck.on && !t.mayReadLocked(s, o.Topic):
		return f, false
	case s.io == nil:
		return t.queueFill(s, o.Size), true
	case (o.QoS == 0 || sub.QoS == 0) && !sub.Queues(uint8(o.QoS), false, t.opts.Queue.QoS0):
		return t.socketFill(s), true
	case t.b.cluster != nil:
		return f, false
	}
	return t.queueFill(s, o.AllCopies(o.Size, len(s.subs()))), true
}

// awayFill is fillOf for an absent client.
func (t *worker) awayFill(sub *route.Sub[*session], o *store.Offer) (f store.Fill, ok bool) {
	s := sub.To
	if t.b.cluster != nil || !t.expectsBack(s, o) || !sub.Queues(uint8(o.QoS), false, t.opts.Queue.QoS0) {
		return f, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.store == nil || s.ended() || t.readCheck.on && !t.mayReadLocked(s, o.Topic) {
		return f, false
	}
	n, bytes := s.store.Queued()
	limits := t.opts.limits().Within(t.storedTotals(), n, bytes)
	percent := limits.Percent(n, bytes, o.AllCopies(o.Size, len(s.subs())))
	return store.Fill{QueueName: store.QueueName{Of: s.ClientID()}, Percent: percent, Expected: percent, Away: true}, true
}

// expectsBack reports whether publishers wait for an absent client. They do for store.AwayLimit after the start of the
// broker, and after the client has left with a backlog.
func (t *worker) expectsBack(s *session, o *store.Offer) bool {
	left := int64(s.awaySince.Load()) * 1e9
	if o.Started != 0 && left <= o.Started {
		return true
	}
	return t.nowNano-left < int64(store.AwayLimit-time.Second) && t.b.pacing.watches(s) // left is rounded up
}

// socketFill returns how close a connected client is to losing messages with QoS 0. The caller holds s.mu.
func (t *worker) socketFill(s *session) store.Fill {
	queued := s.io.Queued()
	waiting := int64(max(0, queued-int(s.out.Burst)-s.out.Send.Bytes))
	percent := int(min(100*waiting/int64(t.b.memoryQueues.fitSocket(t.opts, s)), 100))
	name := store.QueueName{Of: s.ClientID(), Direct: true}
	return store.Fill{QueueName: name, Percent: percent, Expected: percent, Taken: s.sent - uint32(queued)}
}

// queueFill returns how full the queue of a session is with a message of this size. The caller holds s.mu.
func (t *worker) queueFill(s *session, size int) store.Fill {
	n, bytes := s.out.Send.Queued(), s.out.Send.QueueBytes
	if h := s.held; h != nil {
		n, bytes = n+h.reliable+len(h.stored), bytes+h.bytes
	}
	limits := t.b.memoryQueues.fit(t.opts, s)
	if s.store != nil {
		storedMessages, storedBytes := s.store.Queued()
		if storedMessages > 0 {
			limits = t.opts.limits().Within(t.storedTotals(), storedMessages, storedBytes)
		}
		n, bytes = n+storedMessages, bytes+storedBytes
	}
	if t.b.cluster != nil && s.io != nil { // it counts a message until its acknowledgement
		n, bytes = n+s.out.Send.Live(), bytes+s.out.Send.Bytes
	}
	percent := limits.Percent(n, bytes, size)
	name := store.QueueName{Of: s.ClientID()}
	return store.Fill{QueueName: name, Percent: percent, Expected: percent, Taken: s.taken, InProcess: s.io == nil}
}

// storedTotals returns what all queues of the store have. It asks once for each call of measureQueues.
func (t *worker) storedTotals() sess.Totals {
	if !t.hasTotals {
		all := t.b.store.Stats()
		t.totals = sess.Totals{Messages: int64(all.Queued), Bytes: all.QueuedBytes, Crowd: int(t.b.pacing.count.Load())}
		t.hasTotals = true
	}
	return t.totals
}

// ownFill returns how full the queues of a publisher are, in percent.
func (t *worker) ownFill(s *session) int {
	if s.forward || len(s.subs()) == 0 {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return max(t.queueFill(s, 0).Percent, t.socketFill(s).Percent)
}
