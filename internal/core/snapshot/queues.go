package snapshot

import (
	"cmp"
	"slices"
)

// SessionQueue is the size of a session's backlog, including both queued and in-flight messages.
type SessionQueue struct {
	ClientID  string
	Messages  int
	Bytes     int64 // topics and payloads
	Connected bool
}

// QueueOrder is the order of sessions in a QueueReport.
type QueueOrder uint8

// Sort orders for sessions, longest queue first.
const (
	ByBytes QueueOrder = iota
	ByMessages
)

// QueueReport summarizes the queues of all sessions.
type QueueReport struct {
	Holders  int // sessions with messages
	Messages int // a message counts once per session
	Bytes    int64
	Top      []SessionQueue // the sessions with the longest queues
}

// Queues summarizes the queues yielded by the iterator each. The report's Top has at most limit sessions, and never
// more than 10,000.
func Queues(each func(func(SessionQueue)), order QueueOrder, limit int) QueueReport {
	limit = max(0, min(limit, 10_000))
	compare := func(x, y SessionQueue) int {
		by := cmp.Compare(y.Bytes, x.Bytes)
		if order == ByMessages {
			by = cmp.Compare(y.Messages, x.Messages)
		}
		return cmp.Or(by, cmp.Compare(x.ClientID, y.ClientID))
	}
	var q QueueReport
	each(func(h SessionQueue) {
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
