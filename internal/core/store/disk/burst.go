package disk

import (
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/packet"
)

// The burst room of this store is a share of the free disk space, and a share of the memory for the references to the
// messages. Callers hold the engine's lock, unless a comment says otherwise.

// memoryPerReference is how many bytes of the program's memory are budgeted for each message in the burst room. The
// queue's reference to the message uses only a quarter of that.
const memoryPerReference = 28

// freeBurstRoom returns the part of the burst room that no queue uses.
func (e *Engine) freeBurstRoom() session.Room {
	room := session.Room{
		Messages: int64(e.burstMemory) / memoryPerReference,
		Bytes:    session.DiskRoom(e.space.free.Load(), e.space.minFree, e.excess),
		Overhead: session.DiskOverhead,
	}
	return room.Without(e.excess)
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
	q.describe(&o)
	return q.e.o.Limits.Grows(q, &o)
}
