package broker

import (
	"cmp"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/internal/core/reserve"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/transport"
	"github.com/myelin-mqtt/myelin/packet"
)

// memoryQueues limits the total memory of messages that wait for slow clients. It does not cover the queues of durable
// sessions, which the store limits itself.
//
// Each slow client has a share of the limit. If no publisher waits for a client, the client loses the messages beyond
// its share. Bursts may use the memory that is left. A client may always hold an equal share, even if that overdraws
// the limit. The clients above an equal share then give memory back; see slow_clients.go.
//
// Invariants: messages and bytes are the sums of countedMessages and countedBytes over all sessions, and used is the
// sum of slowClient.bytes over clients.
type memoryQueues struct {
	messages, bytes atomic.Int64 // the totals of all queues in memory
	used            atomic.Int64 // the memory of all slow clients: queues, windows and output
	room            atomic.Int64 // the limit for used; 0: there is none
	alarmAt         atomic.Int64 // the value of used that wakes watchLoad
	alarm           chan struct{}
	reads           reserve.Reads // see renewReads

	mu          sync.Mutex // guards the maps; no other lock is taken while it is held
	clients     map[*slowClient]bool
	byName      map[string]*slowClient
	clientCount atomic.Int32 // len(clients)
	stalled     atomic.Int32 // the clients that were stalled at the last review
}

// slowClient tracks a session that has a backlog in memory. The lock of the session guards its fields.
type slowClient struct {
	s       *session
	bytes   int64 // this session's part of memoryQueues.used
	stalled bool  // it had made no progress for evictAfter at the last review
	lags    bool  // publishers no longer wait for this client

	overflowed bool    // its queue has dropped a message for lack of room
	properties float32 // the average bytes of the properties of its queued messages

	io       *transport.Conn // the connection that window belongs to
	window   int32           // the original byte limit of the window, before recount lowered it
	outbound int             // see outboundLimit

	progress uint32       // the result of session.progress at the last review
	moved    atomic.Int64 // when that changed, in Unix nanoseconds; 0: not reviewed yet
}

const (
	// smallBacklog is the memory that a connection may hold without being counted.
	smallBacklog = 16 << 10
	// minShare is the smallest share of a client, however many clients are slow.
	minShare = 4 * smallBacklog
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
	return max(sess.Share(room, h.used.Load(), own, int(h.clientCount.Load())), minShare)
}

// equalShare returns the memory that each slow client may hold whatever the others hold, or 0 if there is no limit. It
// leaves one share for the next client that falls behind.
func (h *memoryQueues) equalShare() int64 { return h.room.Load() / int64(h.clientCount.Load()+1) }

// assuredShare returns the memory that a session may hold whatever the others hold. That is an equal share. The clients
// that are not stalled divide at least a quarter of the limit, so a crowd of stalled clients leaves them room for a
// short burst. The caller holds s.mu.
func (h *memoryQueues) assuredShare(s *session) int64 {
	if s.slow != nil && s.slow.stalled {
		return h.equalShare()
	}
	moving := max(h.clientCount.Load()-h.stalled.Load(), 1)
	return max(h.equalShare(), h.room.Load()/4/int64(moving))
}

// fit returns the limits of a session's queue in memory, lowered so that other sessions have room too. Topics and
// payloads may take half of the session's share, or more while the session holds less than its assured share. The
// caller holds s.mu.
func (h *memoryQueues) fit(o *Options, s *session) sess.Limits {
	l := s.queueLimits(o)
	if o.Queue.TotalBytes == 0 {
		l.TotalBytes = DefaultTotalBytes
	}
	if room := h.room.Load(); room > 0 && room <= l.TotalBytes { // the limit of the memory is stricter
		l.TotalBytes = 0
	}
	all := sess.Totals{Messages: h.messages.Load(), Bytes: h.bytes.Load(), Crowd: int(h.clientCount.Load())}
	send := &s.out.Send
	l = l.Within(all, send.Queued(), send.QueueBytes)
	share := h.share(s)
	if share == 0 {
		return l
	}
	unused := int(min(h.assuredShare(s)-s.memory(), math.MaxInt/2))
	messages := max(share/4/s.queuedCost(), send.Queued()+unused/s.queuedCost())
	bytes := max(share/2, send.QueueBytes+unused)
	return l.Lower(messages, bytes)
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

// capacity returns how many messages a session's queue can count on. The queue is not empty. Once half of the memory
// is in use, no burst room counts, because a crowd of queues would take it all at once. The caller holds s.mu.
func (h *memoryQueues) capacity(o *Options, s *session) int64 {
	l := h.limits(o, s)
	free := h.freeBurstRoom(o, &l, s)
	if free.Bytes < h.used.Load() {
		l.Growth = sess.Growth{}
	}
	return s.out.Capacity(&l, free, sess.Amount{Messages: h.messages.Load(), Bytes: h.bytes.Load()})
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
func (h *memoryQueues) limits(o *Options, s *session) (l sess.Limits) {
	if s.limitedToShare(o) {
		l = h.fit(o, s)
	} else {
		l = s.queueLimits(o)
	}
	if s.oldestIsStored() {
		l.Policy = sess.DropNew
	}
	return l
}

// oldestIsStored reports whether the first message of the queue in memory comes from the store. Only the limits of the
// store may drop such a message. The caller holds s.mu.
func (s *session) oldestIsStored() bool {
	return s.out.Send.Queued() > 0 && s.out.Send.OldestQueued().Flags&qos.Durable != 0
}

// queueLimits returns the limits of a session's queue as they are configured. The caller holds s.mu.
func (s *session) queueLimits(o *Options) sess.Limits {
	l := o.limits().With(s.memoryQuota(o))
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
		x.outbound = max(share/2, int(min(h.assuredShare(s), math.MaxInt32)))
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

// fullReason returns the DropReason for an overflow of the session's queue. The caller holds s.mu.
func (s *session) fullReason() DropReason {
	if s.inProcess() != nil {
		return DropSubscriber
	}
	return DropQueueFull
}
