package disk

import (
	"fmt"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// sharedBytes is the size of the messages that SharedDeliveries reads at a time.
const sharedBytes = 4 << 20

// SharedDeliveries implements store.Session. It reads the disk without holding the lock, and leaves out a message that
// is deleted meanwhile.
func (q *queue) SharedDeliveries(want func(uint32) bool, from uint64) (some []store.Delivery, next uint64) {
	e := q.e
	e.mu.Lock()
	b := q.wait.Load()
	if b == nil || b.shared == 0 || e.closing {
		e.mu.Unlock()
		return nil, 0
	}
	for p, bytes := b.walk(), 0; p.left > 0 && next == 0; {
		switch r := p.next(); {
		case r.lsn < from || r.flags&store.Shared == 0 || !want(r.group):
		case len(some) == store.SharedAtOnce(b.n) || bytes >= sharedBytes:
			next = r.lsn
		default:
			some = append(some, r.delivery(q.memory(r.lsn)))
			bytes += int(r.size)
		}
	}
	e.users.Add(1)
	e.mu.Unlock()
	defer e.users.Done()
	for i := range some {
		if d := &some[i]; d.Msg == nil {
			d.Msg, _ = readMessage(e.db, d.LSN) // Next or End reports the error
		}
	}
	return slices.DeleteFunc(some, func(d store.Delivery) bool { return d.Msg == nil }), next
}

// Leave implements store.Session.
func (q *queue) Leave() {
	q.e.mu.Lock()
	q.left = true
	q.e.mu.Unlock()
}

// manyShared is the threshold for SetAside, which keeps a queue only if it holds this many messages from shared
// subscriptions.
const manyShared = 4096

// SetAside implements store.Remainder.
func (q *queue) SetAside(c store.Completer) bool {
	e := q.e
	e.mu.Lock()
	defer e.mu.Unlock()
	b := q.wait.Load()
	if b == nil || b.shared < manyShared || e.writeError() != nil {
		return false
	}
	name := fmt.Sprintf("$ended/%d/%.200s", q.sid, q.ClientID())
	if e.sessions.Get(name) != nil {
		return false
	}
	before := q.footprint()
	e.open.ended = append(e.open.ended, q.ClientID())
	e.sessions.Delete(q.ClientID())
	q.setID(name)
	e.sessions.Put(q)
	q.recount(before, q.footprint())
	q.detach(0, false, c, 0)
	return true
}

// HandOn implements store.Engine. The new copies and the removal from the old session are committed in the same group.
func (e *Engine) HandOn(from store.Session, moves []store.Move) {
	e.mu.Lock()
	defer e.unlock()
	e.requestCommit(nil, 0) // if the engine has failed, the messages move in memory
	queued := map[uint64]*store.Move{}
	for i := range moves {
		switch x := &moves[i]; {
		case x.To.To != nil && x.To.To.(*queue).left:
		case x.Taken:
			x.Done = true
		default:
			queued[x.LSN] = x
		}
	}
	if q, ok := from.(*queue); ok {
		q.give(moves, queued)
	} else {
		e.moveRows(nil, moves)
	}
	for i := range moves {
		x := &moves[i]
		if !x.Done || x.To.To == nil {
			continue
		}
		e.queueOne(x.Msg, x.To, session.Irreplaceable)
		if store.IsTracked(x.Msg) {
			e.ledger.Release(store.TrackedID(x.Msg), x.Receiver)
		}
	}
}

// give removes from q the messages that are moving to other members of a shared subscription. The map, keyed by LSN,
// holds the moves for messages that Next has not returned yet. Each of these moves is marked Done if its message is
// still in the queue. The caller holds mu.
func (q *queue) give(moves []store.Move, queued map[uint64]*store.Move) {
	var gone []uint64
	if b := q.wait.Load(); b != nil {
		for p := b.walk(); p.left > 0 && len(gone) < len(queued); {
			if x := queued[p.next().lsn]; x != nil {
				x.Done = true
				gone = append(gone, x.LSN)
			}
		}
	}
	q.e.moveRows(q, moves)
	for i := range moves {
		x := &moves[i]
		if !x.Done {
			continue
		}
		q.e.delayPublisher(x.LSN)
		if x.Taken {
			q.ack(x.LSN)
		}
	}
	q.removeListed(gone, func(*ref) {})
}
