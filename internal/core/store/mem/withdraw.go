package mem

import (
	"cmp"
	"context"
	"iter"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// Waiting implements store.Withdrawer.
func (e *Engine) Waiting(clientID string, limit int) iter.Seq2[store.Waiting, store.ReadMessage] {
	return func(yield func(store.Waiting, store.ReadMessage) bool) {
		q := e.queueOf(clientID)
		if q == nil {
			return
		}
		end := q.Tail()
		var some []store.Delivery
		var current *store.Delivery
		read := func() *packet.Publish { return current.Msg }
		for first, left := uint64(0), limit; left > 0; left -= len(some) {
			some = q.appendWaiting(some[:0], first, end, min(left, store.ListedAtOnce))
			if len(some) == 0 {
				return
			}
			for i := range some {
				if current = &some[i]; !yield(waitingOf(current), read) {
					return
				}
			}
			first = current.LSN + 1
		}
	}
}

// appendWaiting appends the first queued messages whose numbers are at least first and below end, at most limit.
func (q *queue) appendWaiting(list []store.Delivery, first, end uint64, limit int) []store.Delivery {
	q.mu.Lock()
	defer q.mu.Unlock()
	byNumber := func(d store.Delivery, lsn uint64) int { return cmp.Compare(d.LSN, lsn) }
	queued := q.items[q.head:]
	from, _ := slices.BinarySearchFunc(queued, first, byNumber)
	queued = queued[from:]
	n, _ := slices.BinarySearchFunc(queued, end, byNumber)
	return append(list, queued[:min(n, limit)]...)
}

// Withdraw implements store.Withdrawer.
func (e *Engine) Withdraw(_ context.Context, clientID string, positions []uint64) (dropped []store.Waiting, err error) {
	q := e.queueOf(clientID)
	if q == nil || len(positions) == 0 {
		return nil, nil
	}
	return q.withdraw(positions), nil
}

// withdraw drops the waiting messages at the given positions, of which there is at least one.
func (q *queue) withdraw(positions []uint64) (dropped []store.Waiting) {
	q.mu.Lock()
	defer q.unlock()
	q.remove(func(d *store.Delivery) (gone, last bool) {
		gone = store.HasPosition(positions, d.LSN)
		if gone {
			dropped = append(dropped, waitingOf(d))
			q.lose(d, store.Withdrawn)
		}
		return gone, d.LSN >= positions[len(positions)-1]
	})
	return dropped
}

// Unretain implements store.Withdrawer.
func (e *Engine) Unretain(_ context.Context, messages []*packet.Publish) (deleted int, err error) {
	for _, m := range messages {
		wasCurrent := e.unretain(m)
		if wasCurrent {
			deleted++
		}
	}
	return deleted, nil
}

// queueOf returns the session of a client, or nil.
func (e *Engine) queueOf(clientID string) *queue {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.sessions[clientID]
}

func waitingOf(d *store.Delivery) store.Waiting {
	return store.Waiting{Position: d.LSN, Size: uint32(store.MessageSize(d.Msg))}
}
