package broker

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/pace"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/transport"
	"github.com/myelin-mqtt/myelin/packet"
)

// memoryQueues limits what waits in memory for clients that are slower than their publishers, for all of them together.
// Each client has a share of the room. A client that hoards loses what exceeds its share, and its connection if that is
// the only way to free memory. The unused part of the room serves as the burst room.
//
// The queues of durable sessions are in the store, which limits them itself.
type memoryQueues struct {
	messages, bytes atomic.Int64 // of the queues
	held            atomic.Int64 // the memory of the holders: queues, windows and output
	room            atomic.Int64 // the limit of held; 0: there is none
	alarmAt         atomic.Int64 // the value of held that wakes watchLoad
	alarm           chan struct{}

	mu      sync.Mutex // no other lock is taken while it is held
	holders map[*holder]bool
	byName  map[string]*holder
	crowd   atomic.Int32 // the length of holders
}

// holder is a session for which much waits in memory. The lock of the session guards its fields.
type holder struct {
	s      *session
	bytes  int64 // what held has counted
	hoards bool  // publishers have given up waiting for it

	overflowed bool    // its queue has dropped a message for lack of room
	properties float32 // the average bytes of the properties of its queued messages

	io       *transport.Conn // the connection that window belongs to
	window   int32           // the limit of its window, without that of memory
	outbound int             // see outboundLimit

	progress uint32       // what its client had taken at the last review
	moved    atomic.Int64 // when that changed, in Unix nanoseconds; 0: not reviewed yet
}

const (
	// smallHolding is the memory that a connection may hold without being counted.
	smallHolding = 16 << 10
	// A client whose buffers have not moved for evictAfter is disconnected if it has more than its share of the room,
	// and evictFrom percent of MaxMemory are in use.
	evictAfter = time.Second / 2
	evictFrom  = 60
)

func (h *memoryQueues) init(o *Options) {
	h.alarm, h.holders, h.byName = make(chan struct{}, 1), map[*holder]bool{}, map[string]*holder{}
	h.setRoom(o)
}

// setRoom gives the clients a quarter of the memory.
func (h *memoryQueues) setRoom(o *Options) { h.room.Store(max(o.MaxMemory/4, 0)) }

// share returns the memory that a session may hold, or 0 if there is no limit. The caller holds s.mu.
func (h *memoryQueues) share(s *session) int {
	room := h.room.Load()
	own := int64(0)
	if room == 0 {
		return 0
	}
	if s.holder != nil {
		own = s.holder.bytes
	}
	return max(sess.Share(room, h.held.Load(), own, int(h.crowd.Load())), 4*smallHolding)
}

// fit returns the limits within which a session's queue in memory leaves room for the others. The payloads may have
// half of its share. The caller holds s.mu.
func (h *memoryQueues) fit(o *Options, s *session) sess.Limits {
	l := s.queueLimits(o)
	share := h.share(s)
	if o.Queue.TotalBytes == 0 {
		l.TotalBytes = DefaultTotalBytes
	}
	all := sess.Totals{Messages: h.messages.Load(), Bytes: h.bytes.Load(), Crowd: int(h.crowd.Load())}
	return l.Within(all, s.out.Send.Queued(), s.out.Send.QueueBytes).Lower(share/4/s.queuedCost(), share/2)
}

// freeBurstRoom returns the memory into which the queue of a session may grow. The last quarter of the room is kept for
// queues within their limits. The caller holds s.mu.
func (h *memoryQueues) freeBurstRoom(o *Options, l *sess.Limits, s *session) sess.Room {
	room := int64(o.burstMemory) / 4
	free := sess.Room{Messages: math.MaxInt32, Bytes: room - h.held.Load(), Overhead: int64(s.queuedCost())}
	if free.Bytes < room/4 {
		return sess.Room{}
	}
	return l.WithinTotals(free, h.messages.Load(), h.bytes.Load())
}

// queuedCost returns the memory of a queued message apart from its topic and payload. The caller holds s.mu.
func (s *session) queuedCost() int {
	if s.holder == nil {
		return sess.MemoryOverhead
	}
	return sess.MemoryOverhead + int(s.holder.properties)
}

// noteQueued follows a message that was offered to the queue. The caller holds the lock of the session.
func (x *holder) noteQueued(p *packet.Publish, lost []sess.Loss) {
	x.properties += (float32(len(p.Props())) - x.properties) / float32(max(x.s.out.Send.Queued(), 1))
	if slices.ContainsFunc(lost, func(l sess.Loss) bool { return !l.Expired && l.Slot.QoS > 0 }) {
		x.overflowed = true
	}
}

// fitSocket is fit for the bytes that wait for the socket.
func (h *memoryQueues) fitSocket(o *Options, s *session) int {
	return sess.Limits{Bytes: o.MaxOutboundBytes}.Lower(0, h.share(s)/2).Bytes
}

// limits returns the limits at which a session's queue drops messages. The caller holds s.mu.
func (h *memoryQueues) limits(o *Options, s *session) sess.Limits {
	if s.hoards(o) {
		return h.fit(o, s)
	}
	return s.queueLimits(o)
}

// queueLimits returns the limits of a session's queue as they are configured. The caller holds s.mu.
func (s *session) queueLimits(o *Options) sess.Limits {
	l := o.limits()
	if sub, ok := s.inProcess().(*Subscription); ok && sub.limit > 0 {
		l.Messages = sub.limit
		l.Growth.Messages = false
	}
	return l
}

// hoards reports whether a session is limited to its share, because no publisher waits for it.
// The caller holds s.mu.
func (s *session) hoards(o *Options) bool {
	return !o.paces() || (s.holder != nil && s.holder.hoards)
}

// outboundLimit returns the bytes in the out-queue above which a client loses QoS 0 messages. The caller holds s.mu.
func (w *worker) outboundLimit(s *session) int {
	if x := s.holder; x != nil && x.outbound > 0 {
		return min(x.outbound, w.opts.MaxOutboundBytes)
	}
	return w.opts.MaxOutboundBytes
}

// memory estimates what waits for a session. The window and the out-queue share their messages. The caller holds s.mu.
func (s *session) memory() int64 {
	send := &s.out.Send
	n := int64(send.Bytes)
	if s.io != nil {
		n = max(n, int64(s.io.Queued()))
	}
	if s.held != nil {
		n += int64(s.held.Bytes())
	}
	return n + int64(send.QueueBytes) + int64(send.Queued())*int64(s.queuedCost())
}

// update counts what waits for s now, and fits its window to its share. The caller holds s.mu.
func (h *memoryQueues) update(s *session) {
	n := int32(s.out.Send.Queued())
	bytes := int32(min(s.out.Send.QueueBytes, math.MaxInt32))
	if n != s.countedMessages {
		h.messages.Add(int64(n - s.countedMessages))
	}
	if bytes != s.countedBytes {
		h.bytes.Add(int64(bytes) - int64(s.countedBytes))
	}
	s.countedMessages = n
	s.countedBytes = bytes
	if n > 0 && s.holder == nil {
		h.add(s)
	}
	if s.holder != nil || h.room.Load() > 0 {
		h.recount(s)
	}
}

// recount is the part of update that counts the memory.
func (h *memoryQueues) recount(s *session) {
	memory := s.memory()
	if s.holder == nil {
		if memory < smallHolding {
			return
		}
		h.add(s)
	}
	x := s.holder
	if memory/smallHolding != x.bytes/smallHolding {
		grown := memory - x.bytes
		x.bytes = memory
		if h.held.Add(grown) > h.alarmAt.Load() && grown > 0 && h.room.Load() > 0 {
			wake(h.alarm)
		}
	}
	if x.io != s.io {
		x.io = s.io
		x.window = s.out.Send.MaxBytes
	}
	if share := h.share(s); s.io != nil && share > 0 {
		s.out.Send.MaxBytes = int32(min(share/4, int(cmp.Or(x.window, math.MaxInt32))))
		x.outbound = share / 2
	}
}

// wake notifies the reader of a channel with room for one value.
func wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// add makes a session a holder. The caller holds s.mu.
func (h *memoryQueues) add(s *session) {
	s.holder = &holder{s: s}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.holders[s.holder], h.byName[s.ClientID()] = true, s.holder
	h.crowd.Store(int32(len(h.holders)))
}

// remove ends a holder. The caller holds the lock of its session.
func (h *memoryQueues) remove(x *holder) {
	if s := x.s; s.liveState != nil && s.holder == x {
		s.holder = nil
		if x.io != nil && x.io == s.io {
			s.out.Send.MaxBytes = x.window
		}
	}
	h.held.Add(-x.bytes)
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.holders, x)
	if h.byName[x.s.ClientID()] == x {
		delete(h.byName, x.s.ClientID())
	}
	h.crowd.Store(int32(len(h.holders)))
}

// idleFor returns for how many nanoseconds much has waited for a client that has taken none of it.
func (h *memoryQueues) idleFor(clientID string, now int64) int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	if x := h.byName[clientID]; x != nil {
		return x.idleFor(now)
	}
	return 0
}

func (x *holder) idleFor(now int64) int64 { return now - cmp.Or(x.moved.Load(), now) }

// hoard is a holder that could be disconnected.
type hoard struct {
	s     *session
	bytes int64
}

// reviewHolders takes from the hoarders what exceeds their shares. If memory is short all the same, it disconnects the
// largest of those that take nothing. inUse is the memory of the whole program.
func (b *Broker) reviewHolders(inUse int64) {
	h := &b.memoryQueues
	h.setRoom(b.options())
	room := h.room.Load()
	defer func() { h.alarmAt.Store(max(room, h.held.Load()+room/8)) }()
	if h.crowd.Load() == 0 {
		return
	}
	h.mu.Lock()
	all := slices.Collect(maps.Keys(h.holders))
	h.mu.Unlock()
	w := b.borrow()
	defer b.giveBack(w)
	var stuck []hoard
	for _, x := range all {
		if bytes := w.review(x); bytes > room/int64(len(all)) {
			stuck = append(stuck, hoard{x.s, bytes})
		}
	}
	if room == 0 || inUse < w.opts.MaxMemory/100*evictFrom {
		return
	}
	slices.SortFunc(stuck, func(x, y hoard) int { return cmp.Compare(y.bytes, x.bytes) })
	for excess := h.held.Load() - room; excess > 0 && len(stuck) > 0; stuck = stuck[1:] {
		if c := b.registry.connected(stuck[0].s.ClientID()); c != nil {
			c.signal(sigHoards)
			excess -= stuck[0].bytes
		}
	}
}

// review shortens the queue of a hoarder to its share. It returns the memory of a connection that takes nothing, or 0.
func (w *worker) review(x *holder) (stuck int64) {
	h := &w.b.memoryQueues
	s := x.s
	s.mu.Lock()
	defer w.unlock(s)
	if s.liveState == nil || s.holder != x || (s.out.Send.Queued() == 0 && s.memory() < smallHolding) {
		h.remove(x)
		return 0
	}
	progress := s.taken
	if s.io != nil && s.out.Send.Live() == 0 {
		progress = s.sent - uint32(s.io.Queued())
	}
	if progress != x.progress || x.moved.Load() == 0 {
		x.progress = progress
		x.moved.Store(w.nowNano)
	}
	idle := time.Duration(x.idleFor(w.nowNano))
	x.hoards = idle >= 2*pace.Period || w.b.pacing.Lags(s.ClientID()) || (s.member && w.groupLags(s))
	h.update(s)
	for s.hoards(w.opts) && w.mustShrink(x) {
		lost, _ := s.out.Send.DropOldest()
		w.drop(s, 0, &lost, s.fullReason())
		h.update(s)
	}
	if s.io == nil || idle < evictAfter {
		return 0
	}
	return x.bytes
}

// groupLags reports whether publishers have given up on a shared subscription of the session. The caller holds s.mu.
func (w *worker) groupLags(s *session) bool {
	return slices.ContainsFunc(s.subs.All(), func(x sess.Subscription) bool { return isShared(x.Filter()) && w.b.pacing.Lags(x.Filter()) })
}

// mustShrink reports whether a queue has to give room to others. A queue that has lost nothing so far shrinks only if
// the room is exhausted. A queue that only exceeds its own limits keeps its messages. The caller holds the lock of the
// session.
func (w *worker) mustShrink(x *holder) bool {
	h := &w.b.memoryQueues
	own := x.s.queueLimits(w.opts)
	fit := h.fit(w.opts, x.s)
	room := h.room.Load()
	exhausted := (room > 0 && h.held.Load() > room) || fit.Over(h.messages.Load()-1, h.bytes.Load(), 0)
	if !x.overflowed && !exhausted {
		return false
	}
	n := x.s.out.Send.Queued()
	bytes := x.s.out.Send.QueueBytes
	return n > 1 && ((fit.Messages != own.Messages && n > fit.Messages) || (fit.Bytes != own.Bytes && bytes > fit.Bytes))
}

// fullReason returns why a message is dropped that does not fit into the queue. The caller holds s.mu.
func (s *session) fullReason() DropReason {
	if s.inProcess() != nil {
		return DropSubscriber
	}
	return DropQueueFull
}
