package broker

import (
	"cmp"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// SessionQueue tells how many messages a session has: those that are queued, and those in flight to its client.
type SessionQueue struct {
	ClientID  string
	Messages  int
	Bytes     int64 // topics and payloads
	Connected bool
}

// QueueOrder is the order of sessions in a QueueReport.
type QueueOrder uint8

// The orders of sessions, longest queue first.
const (
	ByBytes QueueOrder = iota
	ByMessages
)

// QueueReport summarizes the queues of all sessions.
type QueueReport struct {
	Holders  int // sessions with messages
	Messages int // a message counts once for each session
	Bytes    int64
	Top      []SessionQueue // the sessions with the longest queues
}

// Queues reports the queues of all sessions. Top has at most limit sessions, and at most 10,000. The broker continues
// meanwhile, so the figures are not from a single moment.
func (b *Broker) Queues(order QueueOrder, limit int) QueueReport {
	limit = max(0, min(limit, 10_000))
	compare := func(x, y SessionQueue) int {
		by := cmp.Compare(y.Bytes, x.Bytes)
		if order == ByMessages {
			by = cmp.Compare(y.Messages, x.Messages)
		}
		return cmp.Or(by, cmp.Compare(x.ClientID, y.ClientID))
	}
	var q QueueReport
	b.directory.eachQueue(func(h SessionQueue) {
		if h.Messages == 0 {
			return
		}
		q.Holders++
		q.Messages += h.Messages
		q.Bytes += h.Bytes
		if i, _ := slices.BinarySearchFunc(q.Top, h, compare); i < limit {
			if len(q.Top) == limit {
				q.Top = q.Top[:limit-1]
			}
			q.Top = slices.Insert(q.Top, i, h)
		}
	})
	return q
}

// queueSize returns the messages of the session. The caller need not own it.
func (s *session) queueSize() SessionQueue {
	h := SessionQueue{ClientID: s.ClientID()}
	s.mu.Lock()
	stored := s.store
	if s.liveState != nil {
		h.Messages = s.out.Send.Live() + s.out.Send.Queued()
		h.Bytes = int64(s.out.Send.Bytes + s.out.Send.QueueBytes)
		for _, m := range s.held.messages() {
			h.Messages, h.Bytes = h.Messages+1, h.Bytes+store.MessageSize(m)
		}
		h.Connected = s.io != nil || s.inProcess() != nil
	}
	s.mu.Unlock()
	if stored != nil {
		n, bytes := stored.Queued()
		h.Messages += n
		h.Bytes += int64(bytes)
	}
	return h
}
