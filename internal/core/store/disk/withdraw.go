package disk

import (
	"context"
	"iter"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// Waiting implements store.Withdrawer.
func (e *Engine) Waiting(clientID string, limit int) iter.Seq2[store.Waiting, store.ReadMessage] {
	return func(yield func(store.Waiting, store.ReadMessage) bool) {
		q, last := e.lastQueued(clientID)
		var some []store.Waiting
		read := func(from, to int) []*packet.Publish { return q.readWaiting(some[from:to]) }
		for first, left := uint64(0), limit; q != nil && left > 0; left -= len(some) {
			some = q.appendWaiting(some[:0], span{first, last}, min(left, store.ListedAtOnce))
			if len(some) == 0 || !store.YieldWaiting(some, read, yield) {
				return
			}
			first = some[len(some)-1].Position + 1
		}
	}
}

// lastQueued returns the session of a client, or nil, and the number of its last message.
func (e *Engine) lastQueued(clientID string) (q *queue, last uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if q = e.sessions.Get(clientID); q == nil {
		return nil, 0
	}
	return q, q.last
}

// appendWaiting appends the first queued messages in a range to an empty list, at most limit.
func (q *queue) appendWaiting(list []store.Waiting, in span, limit int) []store.Waiting {
	e := q.e
	e.mu.Lock()
	defer e.mu.Unlock()
	b := q.wait.Load()
	if b == nil || e.closing {
		return list
	}
	p := b.seek(in.first)
	for range min(limit, p.left) {
		r := p.next()
		if r.lsn > in.last {
			break
		}
		list = append(list, q.waitingOf(&r))
	}
	if min(p.lsn, in.last) > e.written { // after a crash, another message would get the position of one that was not written
		e.requestCommit(nil, 0)
	}
	return list
}

// waitingOf describes a queued message. The caller holds mu.
func (q *queue) waitingOf(r *ref) store.Waiting {
	return store.Waiting{Position: r.lsn, Size: r.size, Uncertain: q.w != nil && q.w.resendFlag(r) != 0}
}

// readWaiting returns queued messages from memory or from the disk, with nil for those that it cannot read.
func (q *queue) readWaiting(some []store.Waiting) []*packet.Publish {
	e := q.e
	messages := make([]*packet.Publish, len(some))
	e.mu.Lock()
	if e.closing {
		e.mu.Unlock()
		return messages
	}
	want := make([]fetched, len(some))
	for i, w := range some {
		want[i] = fetched{lsn: w.Position, m: e.inMemory(w.Position)}
	}
	e.users.Add(1)
	defer e.users.Done()
	e.mu.Unlock()
	for i, x := range readMessages(e.db, want) {
		messages[i] = x.m
	}
	return messages
}

// Withdraw implements store.Withdrawer. It works on a full disk, unless a commit waits for space.
func (e *Engine) Withdraw(ctx context.Context, clientID string, positions []uint64) (dropped []store.Waiting, err error) {
	e.mu.Lock()
	q := e.sessions.Get(clientID)
	err = e.writeError()
	if q == nil || err != nil {
		e.mu.Unlock()
		return nil, err
	}
	dropped = make([]store.Waiting, 0, len(positions))
	q.removeListed(positions, func(r *ref) {
		q.lose(r.lsn, store.Withdrawn)
		dropped = append(dropped, q.waitingOf(r))
	})
	return dropped, e.commitAndUnlock(ctx)
}

// Unretain implements store.Withdrawer.
func (e *Engine) Unretain(ctx context.Context, messages []*packet.Publish) (deleted int, err error) {
	e.mu.Lock()
	if err := e.writeError(); err != nil {
		e.mu.Unlock()
		return 0, err
	}
	for _, m := range messages {
		if e.RetainedMessage(string(m.Topic())) == m {
			e.unretain(m.Topic())
			deleted++
		}
	}
	return deleted, e.commitAndUnlock(ctx)
}

// commitAndUnlock requests a commit, releases mu, and waits for the result.
func (e *Engine) commitAndUnlock(ctx context.Context) error {
	if e.closing { // there may be no goroutine left to report the result
		e.unlock()
		return ErrClosed
	}
	committed := make(commitResult, 1)
	e.requestCommit(committed, 0)
	e.unlock()
	select {
	case err := <-committed:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// commitResult receives the result of one commit.
type commitResult chan error

// Done implements store.Completer.
func (c commitResult) Done(_ uint64, err error) { c <- err }
