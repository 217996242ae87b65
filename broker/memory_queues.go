package broker

import (
	"sync/atomic"

	sess "github.com/myelin-mqtt/myelin/internal/core/session"
)

// memoryQueues limits what is queued in memory for connected clients that are slower than their publishers, for all of
// them together. The queues of durable sessions are in the store, which limits them itself.
type memoryQueues struct {
	messages, bytes atomic.Int64
}

// limits returns the current limits of a session's queue. If all queues together are full, none may grow: a slow client
// loses its own messages. The caller holds s.mu.
func (h *memoryQueues) limits(o *Options, s *session) sess.Limits {
	l := o.limits()
	bytes := l.TotalBytes
	if o.Queue.TotalBytes == 0 {
		bytes = DefaultTotalBytes
	}
	if l.TotalMessages > 0 && h.messages.Load() >= l.TotalMessages || bytes > 0 && h.bytes.Load() >= bytes {
		l.Messages = max(1, s.out.Send.Queued())
	}
	return l
}

// update counts what is queued for s now. The caller holds s.mu.
func (h *memoryQueues) update(s *session) {
	n, bytes := int32(s.out.Send.Queued()), int32(min(s.out.Send.QueueBytes, 1<<31-1))
	if n != s.countedMessages {
		h.messages.Add(int64(n - s.countedMessages))
	}
	if bytes != s.countedBytes {
		h.bytes.Add(int64(bytes) - int64(s.countedBytes))
	}
	s.countedMessages, s.countedBytes = n, bytes
}
