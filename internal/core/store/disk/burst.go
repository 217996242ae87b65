package disk

import (
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// The burst room of this store is a share of the free disk space, and a share of the memory for the references to the
// messages. Callers hold the engine's lock, unless a comment says otherwise.

// freeBurstRoom returns the part of the burst room that no queue uses.
func (e *Engine) freeBurstRoom() session.Room {
	room := session.Room{
		Messages: session.MessagesOnDisk(int64(e.burstMemory)),
		Bytes:    session.DiskRoom(e.space.free.Load(), e.space.minFree, e.excess),
		Overhead: session.DiskOverhead,
	}
	return room.Without(e.excess)
}

// describeRoom sets the burst room that the queue may use.
func (q *queue) describeRoom(o *session.Offer) {
	messages, bytes := (*allQueues)(q).Fill()
	o.Free = q.e.o.Limits.WithinTotals(q.e.freeBurstRoom(), messages, bytes)
	if session.UsesBurstRoom(q.ClientID()) {
		o.FreeAfterGrace = o.Free.FirstHalf(q.e.excess)
	}
}

// Attended implements session.Queue. The grace pauses while the store is closed, because no client can return then. So
// a client that was connected at the stop has all its grace after the start, and no other client gains any.
func (q *queue) Attended() bool {
	if !session.UsesBurstRoom(q.ClientID()) {
		return false
	}
	if q.sink() != nil {
		return true
	}
	since := q.detached
	if since <= q.e.stopped {
		since += q.e.started - q.e.stopped
	}
	return q.e.o.Now() < since+uint32(session.Grace/time.Second)
}

// OldestQoS implements session.Queue.
func (q *queue) OldestQoS() packet.QoS {
	first := q.wait.Load().walk()
	return first.next().qos
}

// Grows implements store.Grower. It takes the lock itself.
func (q *queue) Grows(m *packet.Publish) bool {
	q.e.mu.Lock()
	defer q.e.unlock()
	o := q.offer(m, session.Unanswered)
	o.QoS = m.QoS()
	l := q.limits()
	q.describe(&o, &l)
	return l.Grows(q, &o)
}

// NearlyFull implements store.Gauge. It takes the lock itself.
func (e *Engine) NearlyFull() (levels []store.QueueLevel) {
	e.eachQueue(func(q *queue) {
		if q.n() > 0 {
			levels = store.AppendIfNearlyFull(levels, q.level())
		}
	})
	return levels
}

// LevelOf implements store.Gauge. It takes the lock itself.
func (e *Engine) LevelOf(clientID string) store.QueueLevel {
	e.mu.Lock()
	defer e.mu.Unlock()
	if q := e.sessions.Get(clientID); q != nil {
		return q.level()
	}
	return store.QueueLevel{}
}

// Level implements store.Bounded.
func (q *queue) Level() store.QueueLevel {
	q.e.mu.Lock()
	defer q.e.mu.Unlock()
	return q.level()
}

// level returns how full the queue is. The caller holds mu.
func (q *queue) level() store.QueueLevel {
	var o session.Offer
	l := q.limits()
	q.describe(&o, &l)
	q.describeRoom(&o)
	var all session.Amount
	all.Messages, all.Bytes = (*allQueues)(q).Fill()
	return store.LevelOf(q.ClientID(), &l, q, o, all)
}
