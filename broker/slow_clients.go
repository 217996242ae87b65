package broker

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/pace"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/packet"
)

// This file takes memory back from slow clients. memory_queues.go counts that memory.

// A client is disconnected if it has made no progress for evictAfter, uses more than an equal share of the memory, and
// at least evictFrom percent of MaxMemory is in use.
const (
	evictAfter = time.Second / 2
	evictFrom  = 60
)

// reviewedClient is a slow client with the results of its review.
type reviewedClient struct {
	*slowClient
	memory    int64
	idle      time.Duration // for how long it has made no progress
	connected bool
}

// trimSlowClients drops the messages beyond each slow client's share of the memory. If memory is still short, it
// disconnects clients that make no progress. Both steps begin with the client that has been stalled longest, and end
// when the others fit. inUse is the memory of the whole program.
func (b *Broker) trimSlowClients(inUse int64) {
	h := &b.memoryQueues
	h.setRoom(b.options())
	room := h.room.Load()
	defer func() { h.alarmAt.Store(max(room, h.used.Load()+room/8)) }()
	if h.clientCount.Load() == 0 {
		return
	}
	w := b.borrow()
	defer b.giveBack(w)
	all := w.reviewSlowClients()
	// The excess is measured once. Otherwise later clients would pay for messages that arrive in the meantime.
	excess := int64(0)
	if room > 0 {
		excess = h.used.Load() - room
	}
	for i := range all {
		freed := w.trimToShare(all[i].slowClient, excess)
		all[i].memory -= freed
		excess -= freed
	}
	if inUse >= w.opts.MaxMemory/100*evictFrom {
		b.disconnectStalled(all, excess)
	}
}

// renewReads lets the store read as many bytes of queued messages as the slow clients leave free, until the next
// review. The store may always read an eighth of their limit, so that clients that read get their messages beside
// clients that hang.
func (h *memoryQueues) renewReads() {
	room := h.room.Load()
	h.reads.Renew(max(room-h.used.Load(), room/8))
}

// reviewSlowClients returns the clients that still have a backlog, the longest stalled first. Among equals, the largest
// backlog comes first.
func (w *worker) reviewSlowClients() []reviewedClient {
	h := &w.b.memoryQueues
	h.mu.Lock()
	tracked := slices.Collect(maps.Keys(h.clients))
	h.mu.Unlock()
	all := make([]reviewedClient, 0, len(tracked))
	stalled := int32(0)
	for _, x := range tracked {
		reviewed, ok := w.reviewSlowClient(x)
		if ok {
			all = append(all, reviewed)
		}
		if reviewed.idle >= evictAfter {
			stalled++
		}
	}
	h.stalled.Store(stalled)
	slices.SortFunc(all, func(x, y reviewedClient) int {
		return cmp.Or(cmp.Compare(y.idle, x.idle), cmp.Compare(y.memory, x.memory))
	})
	return all
}

// reviewSlowClient measures the progress and the memory of a client. If its backlog is gone, it stops tracking the
// client and returns false.
func (w *worker) reviewSlowClient(x *slowClient) (_ reviewedClient, ok bool) {
	h := &w.b.memoryQueues
	s := x.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.liveState == nil || s.slow != x || (s.out.Send.Queued() == 0 && s.memory() < smallBacklog) {
		h.remove(x)
		return reviewedClient{}, false
	}
	now := w.b.now() // the worker's time is older if the review has waited for a lock
	if progress := s.progress(); progress != x.progress || x.moved.Load() == 0 {
		x.progress = progress
		x.moved.Store(now)
	}
	idle := time.Duration(x.idleFor(now))
	x.stalled = idle >= evictAfter
	x.lags = idle >= 2*pace.Period || w.b.pacing.Lags(s.ClientID()) || (s.member && w.groupLags(s))
	h.update(s)
	return reviewedClient{slowClient: x, memory: s.memory(), idle: idle, connected: s.io != nil}, true
}

// progress returns a number that changes when the client takes or acknowledges a message. The caller holds s.mu.
func (s *session) progress() uint32 {
	if s.io != nil && s.out.Send.Live() == 0 {
		return s.sent - uint32(s.io.Queued())
	}
	return s.taken - uint32(s.out.Send.Bytes)
}

// groupLags reports whether the session belongs to a shared subscription that is too slow for publishers to wait for.
// The caller holds s.mu.
func (w *worker) groupLags(s *session) bool {
	return slices.ContainsFunc(s.subs.All(), func(x sess.Subscription) bool { return isShared(x.Filter()) && w.b.pacing.Lags(x.Filter()) })
}

// trimToShare shortens the queue of a slow client to its share of the memory, unless publishers wait for the client.
// excess is the memory by which all slow clients together exceed their limit.
func (w *worker) trimToShare(x *slowClient, excess int64) (freed int64) {
	s := w.lock(x.s)
	defer w.unlock(s)
	if s.liveState == nil || s.slow != x {
		return 0
	}
	before := s.memory()
	for s.limitedToShare(w.opts) && w.mustShrink(x, freed < excess) {
		lost, _ := s.out.Send.DropOldest()
		s.drop(0, &lost, s.fullReason())
		w.b.memoryQueues.update(s.session)
		freed = before - s.memory()
	}
	return freed
}

// mustShrink reports whether a slow client's queue has to drop a message because it exceeds its share of the limits
// that all clients have in common. Exceeding only its own configured limits is not a reason to shrink. A queue that has
// never overflowed is spared until the common limits are exhausted. overdrawn says whether the slow clients hold too
// much memory together. The caller holds the lock of the session.
func (w *worker) mustShrink(x *slowClient, overdrawn bool) bool {
	h := &w.b.memoryQueues
	s := x.s
	n := s.out.Send.Queued()
	if n <= 1 || s.oldestIsStored() {
		return false
	}
	if overdrawn && s.memory() > max(h.assuredShare(s), minShare) {
		return true
	}
	fit := h.fit(w.opts, s)
	exhausted := overdrawn || fit.Over(h.messages.Load()-1, h.bytes.Load(), 0)
	if !x.overflowed && !exhausted {
		return false
	}
	own := s.queueLimits(w.opts)
	tooManyMessages := fit.Messages != own.Messages && n > fit.Messages
	tooManyBytes := fit.Bytes != own.Bytes && s.out.Send.QueueBytes > fit.Bytes
	return tooManyMessages || tooManyBytes
}

// disconnectStalled disconnects stalled clients that hold more than an equal share, in the given order, until their
// memory adds up to excess.
func (b *Broker) disconnectStalled(all []reviewedClient, excess int64) {
	equalShare := b.memoryQueues.equalShare()
	for _, x := range all {
		if excess <= 0 {
			return
		}
		if !x.connected || x.idle < evictAfter || x.memory <= equalShare {
			continue
		}
		if c := b.registry.connected(x.s.ClientID()); c != nil {
			c.signal(sigBacklogTooLarge)
			excess -= x.memory
		}
	}
}

// endStalled ends the connection of a stalled client. If the client does not read its socket, it gets no DISCONNECT:
// the output before that packet would hold the memory for seconds.
func (c *conn) endStalled(w *worker) error {
	if c.io.Queued() >= smallBacklog {
		c.io.DiscardOutput()
	}
	return c.endConnection(w, packet.QuotaExceeded, "memory is short (limits.memory), and the client does not take what waits for it")
}
