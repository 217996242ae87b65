package mem

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// freeBurstRoom returns the part of the burst room that no queue uses. The room is a quarter of the memory.
func (e *Engine) freeBurstRoom() session.Room {
	room := session.Room{Messages: math.MaxInt32, Bytes: int64(e.burstMemory) / 4, Overhead: session.MemoryOverhead}
	if properties := e.propertyBytes.Load(); properties > 0 {
		room.Overhead += properties / max(e.queued.Load(), 1)
	}
	return room.Without(e.excess())
}

// wholeBytes returns the size of all queued messages with their properties, which the limit for all queues counts.
func (e *Engine) wholeBytes() int64 { return e.queuedBytes.Load() + e.propertyBytes.Load() }

// lacksMemory reports whether the queues and a message of the given size exceed a quarter of the memory.
func (e *Engine) lacksMemory(size int) bool {
	return e.o.Memory > 0 && e.wholeBytes()+int64(size) > int64(e.o.Memory)/4
}

// equalShare divides a further eighth of the memory among the sessions. It returns 0 unless the store lacks memory for
// a message of the given size. The caller holds no lock of a queue.
func (e *Engine) equalShare(size int) int64 {
	if !e.lacksMemory(size) {
		return 0
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return max(int64(e.o.Memory)/8/int64(len(e.sessions)+1), 1)
}

func (e *Engine) excess() session.Amount {
	return session.Amount{Messages: e.excessMessages.Load(), Bytes: e.excessBytes.Load()}
}

// describeRoom sets the burst room that the queue may use.
func (q *queue) describeRoom(o *session.Offer) {
	o.Free = q.e.o.Limits.WithinTotals(q.e.freeBurstRoom(), q.e.queued.Load(), q.e.wholeBytes())
	if session.UsesBurstRoom(q.id) {
		o.FreeAfterGrace = o.Free.FirstHalf(q.e.excess())
	}
}

// Attended implements session.Queue. The caller holds the lock.
func (q *queue) Attended() bool {
	if !session.UsesBurstRoom(q.id) {
		return false
	}
	return q.sink != nil || q.e.o.Now() < q.detached+uint32(session.Grace/time.Second)
}

// OldestQoS implements session.Queue. The caller holds the lock.
func (q *queue) OldestQoS() packet.QoS { return q.items[q.head].QoS }

// Grows implements store.Grower.
func (q *queue) Grows(m *packet.Publish) bool {
	o := q.offer(m, session.Unanswered)
	o.QoS = m.QoS()
	q.mu.Lock()
	defer q.mu.Unlock()
	q.describe(&o)
	return q.limits().Grows(q, &o)
}

// NearlyFull implements store.Gauge.
func (e *Engine) NearlyFull() (levels []store.QueueLevel) {
	e.mu.Lock()
	queues := slices.Collect(maps.Values(e.sessions))
	e.mu.Unlock()
	for _, q := range queues {
		levels = store.AppendIfNearlyFull(levels, q.Level())
	}
	return levels
}

// LevelOf implements store.Gauge.
func (e *Engine) LevelOf(clientID string) store.QueueLevel {
	if q := e.queueOf(clientID); q != nil {
		return q.Level()
	}
	return store.QueueLevel{}
}

// Level implements store.Bounded.
func (q *queue) Level() store.QueueLevel {
	all := session.Amount{Messages: q.e.queued.Load(), Bytes: q.e.wholeBytes()}
	q.mu.Lock()
	defer q.mu.Unlock()
	var o session.Offer
	q.describe(&o)
	q.describeRoom(&o)
	return store.LevelOf(q.id, q.limits(), q, o, all)
}
