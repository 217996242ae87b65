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

// memoryQueues limits the total memory of messages that wait for slow clients. It does not cover the queues of durable
// sessions, which the store limits itself.
//
// Each slow client has a share of the limit. If no publisher waits for a client, the client loses the messages beyond
// its share. It is disconnected if there is no other way to free memory. Bursts may use the memory that is left.
//
// Invariants: messages and bytes are the sums of countedMessages and countedBytes over all sessions, and used is the
// sum of slowClient.bytes over clients.
type memoryQueues struct {
	messages, bytes atomic.Int64 // the totals of all queues in memory
	used            atomic.Int64 // the memory of all slow clients: queues, windows and output
	room            atomic.Int64 // the limit for used; 0: there is none
	alarmAt         atomic.Int64 // the value of used that wakes watchLoad
	alarm           chan struct{}

	mu          sync.Mutex // guards the maps; no other lock is taken while it is held
	clients     map[*slowClient]bool
	byName      map[string]*slowClient
	clientCount atomic.Int32 // len(clients)
}

// slowClient tracks a session that has a backlog in memory. The lock of the session guards its fields.
type slowClient struct {
	s     *session
	bytes int64 // this session's part of memoryQueues.used
	lags  bool  // publishers no longer wait for this client

	overflowed bool    // its queue has dropped a message for lack of room
	properties float32 // the average bytes of the properties of its queued messages

	io       *transport.Conn // the connection that window belongs to
	window   int32           // the original byte limit of the window, before recount lowered it
	outbound int             // see outboundLimit

	progress uint32       // what its client had taken at the last review
	moved    atomic.Int64 // when that changed, in Unix nanoseconds; 0: not reviewed yet
}

const (
	// smallBacklog is the memory that a connection may hold without being counted.
	smallBacklog = 16 << 10
	// A client is disconnected if it has made no progress for evictAfter, uses more than its share of the memory, and
	// at least evictFrom percent of MaxMemory is in use.
	evictAfter = time.Second / 2
	evictFrom  = 60
)

func (h *memoryQueues) init(o *Options) {
	h.alarm = make(chan struct{}, 1)
	h.clients = map[*slowClient]bool{}
	h.byName = map[string]*slowClient{}
	h.setRoom(o)
}

// setRoom limits the memory of all slow clients to a quarter of MaxMemory.
func (h *memoryQueues) setRoom(o *Options) { h.room.Store(max(o.MaxMemory/4, 0)) }

// share returns the memory that a session may hold, or 0 if there is no limit. The caller holds s.mu.
func (h *memoryQueues) share(s *session) int {
	room := h.room.Load()
	own := int64(0)
	if room == 0 {
		return 0
	}
	if s.slow != nil {
		own = s.slow.bytes
	}
	return max(sess.Share(room, h.used.Load(), own, int(h.clientCount.Load())), 4*smallBacklog)
}

// fit returns the limits of a session's queue in memory, lowered so that other sessions have room too. Topics and
// payloads may take half of the session's share. The caller holds s.mu.
func (h *memoryQueues) fit(o *Options, s *session) sess.Limits {
	l := s.queueLimits(o)
	share := h.share(s)
	if o.Queue.TotalBytes == 0 {
		l.TotalBytes = DefaultTotalBytes
	}
	all := sess.Totals{Messages: h.messages.Load(), Bytes: h.bytes.Load(), Crowd: int(h.clientCount.Load())}
	return l.Within(all, s.out.Send.Queued(), s.out.Send.QueueBytes).Lower(share/4/s.queuedCost(), share/2)
}

// freeBurstRoom returns how much memory a session's queue may use beyond its limits during a burst. The last quarter of
// the memory for slow clients is reserved for queues that stay within their limits. The caller holds s.mu.
func (h *memoryQueues) freeBurstRoom(o *Options, l *sess.Limits, s *session) sess.Room {
	room := int64(o.burstMemory) / 4
	free := sess.Room{Messages: math.MaxInt32, Bytes: room - h.used.Load(), Overhead: int64(s.queuedCost())}
	if free.Bytes < room/4 {
		return sess.Room{}
	}
	return l.WithinTotals(free, h.messages.Load(), h.bytes.Load())
}

// queuedCost returns the memory of a queued message apart from its topic and payload. The caller holds s.mu.
func (s *session) queuedCost() int {
	if s.slow == nil {
		return sess.MemoryOverhead
	}
	return sess.MemoryOverhead + int(s.slow.properties)
}

// noteQueued updates the client's statistics after p was offered to its queue. lost lists the messages that the queue
// dropped as a result. The caller holds the lock of the session.
func (x *slowClient) noteQueued(p *packet.Publish, lost []sess.Loss) {
	x.properties += (float32(len(p.Props())) - x.properties) / float32(max(x.s.out.Send.Queued(), 1))
	if slices.ContainsFunc(lost, func(l sess.Loss) bool { return !l.Expired && l.Slot.QoS > 0 }) {
		x.overflowed = true
	}
}

// fitSocket returns the byte limit of a session's out-queue: MaxOutboundBytes, but at most half of the session's share
// of the memory. The caller holds s.mu.
func (h *memoryQueues) fitSocket(o *Options, s *session) int {
	return sess.Limits{Bytes: o.MaxOutboundBytes}.Lower(0, h.share(s)/2).Bytes
}

// limits returns the limits at which a session's queue drops messages. The caller holds s.mu.
func (h *memoryQueues) limits(o *Options, s *session) sess.Limits {
	if s.limitedToShare(o) {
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

// limitedToShare reports whether a session loses the messages beyond its share of the memory. That is the case if no
// publisher waits for the session. The caller holds s.mu.
func (s *session) limitedToShare(o *Options) bool {
	return !o.paces() || (s.slow != nil && s.slow.lags)
}

// outboundLimit returns the bytes in the out-queue above which a client loses QoS 0 messages. The caller holds s.mu.
func (w *worker) outboundLimit(s *session) int {
	if x := s.slow; x != nil && x.outbound > 0 {
		return min(x.outbound, w.opts.MaxOutboundBytes)
	}
	return w.opts.MaxOutboundBytes
}

// memory estimates the bytes that the session's undelivered messages occupy. The window and the out-queue hold the same
// messages, so only the larger of the two counts. The caller holds s.mu.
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

// update brings the totals up to date with the current backlog of s, and adjusts the session's window to its share of
// the memory. The caller holds s.mu.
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
	if n > 0 && s.slow == nil {
		h.add(s)
	}
	if s.slow != nil || h.room.Load() > 0 {
		h.recount(s)
	}
}

// recount measures the memory of a session, and adjusts the limits of its window and its out-queue. The caller holds
// s.mu.
func (h *memoryQueues) recount(s *session) {
	memory := s.memory()
	if s.slow == nil {
		if memory < smallBacklog {
			return
		}
		h.add(s)
	}
	x := s.slow
	if memory/smallBacklog != x.bytes/smallBacklog {
		grown := memory - x.bytes
		x.bytes = memory
		if h.used.Add(grown) > h.alarmAt.Load() && grown > 0 && h.room.Load() > 0 {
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

// wake signals a buffered channel without blocking. It does nothing if a signal is already pending.
func wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// add starts to track a session as a slow client. The caller holds s.mu.
func (h *memoryQueues) add(s *session) {
	s.slow = &slowClient{s: s}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.clients[s.slow] = true
	h.byName[s.ClientID()] = s.slow
	h.clientCount.Store(int32(len(h.clients)))
}

// remove stops tracking a slow client, and restores the limit of its window. The caller holds the lock of the session.
func (h *memoryQueues) remove(x *slowClient) {
	if s := x.s; s.liveState != nil && s.slow == x {
		s.slow = nil
		if x.io != nil && x.io == s.io {
			s.out.Send.MaxBytes = x.window
		}
	}
	h.used.Add(-x.bytes)
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.clients, x)
	if h.byName[x.s.ClientID()] == x {
		delete(h.byName, x.s.ClientID())
	}
	h.clientCount.Store(int32(len(h.clients)))
}

// idleFor returns for how many nanoseconds a client has made no progress on its backlog, or 0 if it has no backlog.
func (h *memoryQueues) idleFor(clientID string, now int64) int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	if x := h.byName[clientID]; x != nil {
		return x.idleFor(now)
	}
	return 0
}

func (x *slowClient) idleFor(now int64) int64 { return now - cmp.Or(x.moved.Load(), now) }

// stuckClient is a slow client that makes no progress, and may be disconnected to free its memory.
type stuckClient struct {
	s     *session
	bytes int64
}

// trimSlowClients drops the messages beyond each slow client's share of the memory. If memory is still short, it
// disconnects clients that make no progress, largest backlog first. inUse is the memory of the whole program.
func (b *Broker) trimSlowClients(inUse int64) {
	h := &b.memoryQueues
	h.setRoom(b.options())
	room := h.room.Load()
	defer func() { h.alarmAt.Store(max(room, h.used.Load()+room/8)) }()
	if h.clientCount.Load() == 0 {
		return
	}
	h.mu.Lock()
	all := slices.Collect(maps.Keys(h.clients))
	h.mu.Unlock()
	w := b.borrow()
	defer b.giveBack(w)
	var stuck []stuckClient
	for _, x := range all {
		if bytes := w.trimToShare(x); bytes > room/int64(len(all)) {
			stuck = append(stuck, stuckClient{x.s, bytes})
		}
	}
	if room == 0 || inUse < w.opts.MaxMemory/100*evictFrom {
		return
	}
	slices.SortFunc(stuck, func(x, y stuckClient) int { return cmp.Compare(y.bytes, x.bytes) })
	for excess := h.used.Load() - room; excess > 0 && len(stuck) > 0; stuck = stuck[1:] {
		if c := b.registry.connected(stuck[0].s.ClientID()); c != nil {
			c.signal(sigBacklogTooLarge)
			excess -= stuck[0].bytes
		}
	}
}

// trimToShare shortens the queue of a slow client to its share of the memory, unless publishers wait for the client. It
// returns the client's memory if the client is connected but makes no progress, and otherwise 0.
func (w *worker) trimToShare(x *slowClient) (stuck int64) {
	h := &w.b.memoryQueues
	s := x.s
	s.mu.Lock()
	defer w.unlock(s)
	if s.liveState == nil || s.slow != x || (s.out.Send.Queued() == 0 && s.memory() < smallBacklog) {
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
	x.lags = idle >= 2*pace.Period || w.b.pacing.Lags(s.ClientID()) || (s.member && w.groupLags(s))
	h.update(s)
	for s.limitedToShare(w.opts) && w.mustShrink(x) {
		lost, _ := s.out.Send.DropOldest()
		w.drop(s, 0, &lost, s.fullReason())
		h.update(s)
	}
	if s.io == nil || idle < evictAfter {
		return 0
	}
	return x.bytes
}

// groupLags reports whether the session belongs to a shared subscription that is too slow for publishers to wait for.
// The caller holds s.mu.
func (w *worker) groupLags(s *session) bool {
	return slices.ContainsFunc(s.subs.All(), func(x sess.Subscription) bool { return isShared(x.Filter()) && w.b.pacing.Lags(x.Filter()) })
}

// mustShrink reports whether a slow client's queue has to drop a message because it exceeds its share of the limits
// that all clients have in common. Exceeding only its own configured limits is not a reason to shrink. A queue that has
// never overflowed is spared until the common limits are exhausted. The caller holds the lock of the session.
func (w *worker) mustShrink(x *slowClient) bool {
	h := &w.b.memoryQueues
	own := x.s.queueLimits(w.opts)
	fit := h.fit(w.opts, x.s)
	room := h.room.Load()
	exhausted := (room > 0 && h.used.Load() > room) || fit.Over(h.messages.Load()-1, h.bytes.Load(), 0)
	if !x.overflowed && !exhausted {
		return false
	}
	n := x.s.out.Send.Queued()
	bytes := x.s.out.Send.QueueBytes
	tooManyMessages := fit.Messages != own.Messages && n > fit.Messages
	tooManyBytes := fit.Bytes != own.Bytes && bytes > fit.Bytes
	return n > 1 && (tooManyMessages || tooManyBytes)
}

// fullReason returns the DropReason for an overflow of the session's queue. The caller holds s.mu.
func (s *session) fullReason() DropReason {
	if s.inProcess() != nil {
		return DropSubscriber
	}
	return DropQueueFull
}
