package replicated

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/budget"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// Every node stores every queue. So each node writes to the log how large a burst room it can afford, and the state
// uses the smallest one. A node that is short of disk space writes anyDiskRoom instead, if a majority can afford more.

const (
	// anyDiskRoom is the disk space of a node that leaves the size of the burst room to the other nodes.
	anyDiskRoom = math.MaxInt64
	// A node that can afford less than leastDiskRoom bytes is short of disk space, although it still stores messages.
	// A disk that the history has filled stays in that range.
	leastDiskRoom = 16 << 20
)

// capacity describes the resources of a node: how large a burst room it can hold, and its memory limit.
type capacity struct {
	burstRoom sess.Amount
	memory    budget.Memory // its limit
}

// isNear reports whether x and y are so similar that a node need not announce the difference.
func (x *capacity) isNear(y *capacity) bool {
	return x.memory == y.memory && isNear(x.burstRoom.Messages, y.burstRoom.Messages) && isNear(x.burstRoom.Bytes, y.burstRoom.Bytes)
}

// canStore reports whether the memory of every node is enough for a message.
func (e *Engine) canStore(m *packet.Publish) bool {
	size := len(m.Bytes())
	return size <= budget.AlwaysStored || e.SmallestMemory().CanStore(size)
}

// SmallestMemory implements store.Cluster.
func (e *Engine) SmallestMemory() budget.Memory {
	e.mu.Lock()
	defer e.mu.Unlock()
	smallest := e.o.Memory
	for _, n := range e.state.Load().nodes {
		if n.capacity == nil || n.capacity.memory == 0 {
			continue
		}
		if smallest <= 0 || n.capacity.memory < smallest {
			smallest = n.capacity.memory
		}
	}
	return smallest
}

// watchCapacity keeps the capacity of this node up to date until the engine ends.
func (e *Engine) watchCapacity() {
	for range clock.Ticks(e.life.Done(), time.Second) {
		_ = e.announceCapacity(e.life) // the next round tries again, and watchClients logs a missing majority
	}
}

// announceCapacity writes the capacity of this node to the log, if it has changed much.
func (e *Engine) announceCapacity(ctx context.Context) error {
	free := e.measureDisk()
	majority := e.net.Majority()
	e.mu.Lock()
	st := e.state.Load()
	room := sess.Amount{Messages: e.affordableMessages(st), Bytes: sess.DiskRoom(free, e.o.MinFree, st.excess)}
	short := room.Bytes < leastDiskRoom || e.ownShortage() == store.ErrFull
	if short && st.othersAffording(room.Bytes+1) >= majority {
		room.Bytes = anyDiskRoom
	}
	n := st.node(e.net.Name())
	own := &capacity{room, max(e.o.Memory, 0)}
	known := n != nil && n.capacity != nil && n.capacity.isNear(own)
	e.mu.Unlock()
	if known {
		return nil
	}
	return e.call(ctx, record{kind: kindCapacity, capacity: own})
}

// othersAffording returns how many other nodes have announced at least the given disk space for the burst room. A node
// that is down counts too, so that its restart does not take the room away.
func (st *state) othersAffording(bytes int64) (count int) {
	for _, n := range st.nodes {
		if n.name == st.self || n.capacity == nil {
			continue
		}
		if room := n.capacity.burstRoom.Bytes; room >= bytes && room != anyDiskRoom {
			count++
		}
	}
	return count
}

// isNear reports whether two sizes differ by an eighth at most.
func isNear(a, b int64) bool { return max(a, b)-min(a, b) <= max(a, b)/8 }

// affordableMessages returns how many messages this node has memory for in the burst room, the spare capacity that all
// queues share. The caller holds mu.
//
// The budget is a fifth of the memory that remains after a busy node's basic needs, but at least a sixteenth of all
// memory. It is reduced if the queues would otherwise use more than tightMemory. A node that already refuses messages
// for lack of memory does not reduce it, because only the clients of the other nodes would lose by that.
func (e *Engine) affordableMessages(st *state) int64 {
	const cost = messageCost + entryCost
	const busyNode = 80 << 20
	memory := int64(e.room.memory)
	free := max(tightMemory(memory)-st.queueMemory(), 0)
	share := max((memory-busyNode)/5, memory/16)
	if e.ownShortage() == errNoMemory {
		return share / cost
	}
	return min(share/cost, free/cost+st.excess.Messages)
}

// freeBurstRoom returns the part of the burst room that no queue uses. The node with the least memory or disk space
// determines the size of the room.
//
// A node that is down still limits the room by its memory, because it must load the queues when it returns. Its free
// disk space is unknown, and is ignored.
func (st *state) freeBurstRoom() sess.Room {
	room := sess.Room{Messages: math.MaxInt64, Bytes: anyDiskRoom, Overhead: sess.DiskOverhead}
	for _, n := range st.nodes {
		if n.capacity == nil {
			continue
		}
		room.Messages = min(room.Messages, n.capacity.burstRoom.Messages)
		if n.up {
			room.Bytes = min(room.Bytes, n.capacity.burstRoom.Bytes)
		}
	}
	if room.Bytes == anyDiskRoom {
		return sess.Room{}
	}
	messages, bytes := (*allQueues)(st).Fill()
	return st.rules.Queue.WithinTotals(room.Without(st.excess), messages, bytes)
}

// describeRoom sets the burst room that the queues of clients may use.
//
// A session that may have been abandoned keeps its messages for good. So the disk of every node limits its queue, even
// if that node is down or short of space.
func (st *state) describeRoom(o *sess.Offer) {
	o.Free = st.freeBurstRoom()
	if !st.growsAfterGrace() {
		return
	}
	free := o.Free
	for _, n := range st.nodes {
		if n.capacity == nil {
			continue
		}
		if n.capacity.burstRoom.Bytes == anyDiskRoom {
			return
		}
		ofNode := sess.Room{Bytes: n.capacity.burstRoom.Bytes, Overhead: free.Overhead}
		free.Bytes = min(free.Bytes, ofNode.Without(st.excess).Bytes)
	}
	o.FreeAfterGrace = free.FirstHalf(st.excess)
}

// sessionsAtOnce is how many sessions NearlyFull visits each time it takes the lock.
const sessionsAtOnce = 4096

// NearlyFull implements store.Gauge.
func (e *Engine) NearlyFull() (levels []store.QueueLevel) {
	if !e.writes(format14) { // a node of an earlier release would show the resulting finding as a refusal
		return nil
	}
	for from, more := uint64(0), true; more; {
		e.mu.Lock()
		st := e.state.Load()
		first, _ := slices.BinarySearchFunc(st.byNumber, from, byNumber)
		end := min(first+sessionsAtOnce, len(st.byNumber))
		levels = st.appendNearlyFull(levels, st.byNumber[first:end])
		more = end < len(st.byNumber)
		if more {
			from = st.byNumber[end].number
		}
		e.mu.Unlock()
	}
	return levels
}

func (st *state) appendNearlyFull(levels []store.QueueLevel, sessions []*session) []store.QueueLevel {
	var room sess.Offer
	st.describeRoom(&room)
	for _, s := range sessions {
		if !s.ended {
			levels = store.AppendIfNearlyFull(levels, st.levelOf(s, room))
		}
	}
	return levels
}

// LevelOf implements store.Gauge.
func (e *Engine) LevelOf(clientID string) store.QueueLevel {
	e.mu.Lock()
	defer e.mu.Unlock()
	st := e.state.Load()
	s := st.sessions[clientID]
	if s == nil {
		return store.QueueLevel{}
	}
	var room sess.Offer
	st.describeRoom(&room)
	return st.levelOf(s, room)
}

// Level implements store.Bounded.
func (h *handle) Level() store.QueueLevel {
	h.e.mu.Lock()
	defer h.e.mu.Unlock()
	if h.session.handle != h {
		return store.QueueLevel{}
	}
	st := h.e.state.Load()
	var room sess.Offer
	st.describeRoom(&room)
	return st.levelOf(h.session, room)
}

// levelOf returns how full the queue of a session is. o is the result of describeRoom.
func (st *state) levelOf(s *session, o sess.Offer) store.QueueLevel {
	var all sess.Amount
	all.Messages, all.Bytes = (*allQueues)(st).Fill()
	st.addTo(&o, s)
	limits := st.limitsOf(s)
	return store.LevelOf(s.clientID, &limits, st.queueOf(s, o), o, all)
}

// excessOf returns the part of a session's queue that lies in the burst room.
func (st *state) excessOf(s *session) sess.Amount {
	if !st.rules.Queue.Outgrown(s.queue.messages, s.queue.bytes) { // a quota never adds to the excess
		return sess.Amount{}
	}
	limits := st.limitsOf(s)
	return store.ExcessOf(&limits, s.clientID, s.queue.messages, s.queue.bytes)
}

// recountExcess recomputes the excess and the rank of every queue after the limits have changed.
func (st *state) recountExcess() {
	st.excess = sess.Amount{}
	for _, s := range st.byNumber {
		if !s.ended {
			excess := st.excessOf(s)
			st.excess = st.excess.Plus(excess)
			st.rankQueue(s, excess)
		}
	}
}

// pauseGrace extends the grace of absent clients by the length of the latest outage, because no client could
// return meanwhile. Outages add up until the log has run for a whole grace. A grace that was over stays over.
func (st *state) pauseGrace(outage int64) {
	if !st.pausesGrace() {
		st.restartGraceInFormat9()
		return
	}
	if ran := st.now - outage - st.resumed; ran >= sess.Grace.Milliseconds() {
		st.paused = 0
	}
	st.paused += outage
	st.resumed = st.now
}

// inGrace reports whether the queue of a client that left at the given time may still use the whole burst room.
func (st *state) inGrace(left int64) bool {
	grace := sess.Grace.Milliseconds()
	if st.now-st.resumed >= grace {
		return st.now-left < grace
	}
	return !st.pausesGrace() || st.now-left < grace+st.paused
}

// grows reports whether the queue of s, when full, would use the burst room to accept a QoS 1 or 2 message of the given
// size.
func (st *state) grows(s *session, size int) bool {
	o := sess.Offer{Size: size, QoS: 1}
	st.describeRoom(&o)
	st.addTo(&o, s)
	limits := st.limitsOf(s)
	return limits.Grows(st.queueOf(s, o), &o)
}

// Attended implements session.Queue.
func (q *oneQueue) Attended() bool {
	if !sess.UsesBurstRoom(q.s.clientID) {
		return false
	}
	return q.s.node != nil || q.inGrace(q.s.since)
}

// OldestQoS implements session.Queue.
func (q *oneQueue) OldestQoS() packet.QoS { return q.s.queue.entries[0].qos }

// bursts encodes or decodes the burst room fields of the state's head row.
func (c *codec) bursts(st *state) {
	number(c, &st.resumed)
	if st.pausesGrace() {
		number(c, &st.paused)
	}
	c.growth(&st.rules.Queue.Growth)
	for _, n := range st.nodes {
		if n.wants != nil {
			c.growth(&n.wants.Queue.Growth)
		}
		if c.present(n.capacity != nil) {
			c.capacity(pointee(c, &n.capacity))
		}
	}
}

func (c *codec) growth(g *sess.Growth) {
	c.flag(&g.Messages)
	c.flag(&g.Bytes)
}

func (c *codec) capacity(x *capacity) {
	number(c, &x.burstRoom.Messages)
	number(c, &x.burstRoom.Bytes)
	number(c, &x.memory)
}
