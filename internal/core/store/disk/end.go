package disk

import (
	"github.com/cockroachdb/pebble/v2"

	"github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// ending collects the queued messages of an ended session, so that they can be reported or passed on after the lock is
// released.
type ending struct {
	q       *queue
	handsOn bool // the broker gets the messages of shared subscriptions, and HandOn moves their rows
	shared  []store.Delivery
	lost    []*packet.Publish
	unread  int              // counts the lost messages that are not in memory
	disk    *pebble.Snapshot // a snapshot with the shared messages that are not in memory, or nil
}

// end discards the session. The caller holds mu and requests a commit.
func (q *queue) end(l *ending) {
	e := q.e
	l.q = q
	e.sessions.Delete(q.ClientID())
	if b := q.wait.Load(); b != nil {
		for p := b.walk(); p.left > 0; {
			r := p.next()
			m := q.memory(r.lsn)
			switch {
			case r.flags&store.Shared == 0 && m == nil:
				l.unread++
			case r.flags&store.Shared == 0:
				l.lost = append(l.lost, m)
			default:
				l.shared = append(l.shared, r.delivery(m))
				if m == nil && l.disk == nil && !e.closing { // the segment may be deleted when the lock is released
					l.disk = e.db.NewSnapshot()
					e.users.Add(1)
				}
			}
			if r.flags&store.Shared == 0 || !l.handsOn {
				q.settle(r.lsn, store.SessionEnded.Fate(q.possiblySent(r.lsn)))
			}
			e.targetDone(&r)
		}
		q.recount(q.footprint(), footprint{})
		e.queued -= int64(b.n)
		e.queuedBytes -= b.bytes
	}
	if q.w != nil {
		q.keep(nil)
		for _, x := range q.w.handedOut[q.w.begin:] {
			if !x.done {
				q.settle(x.lsn, store.SessionEnded.Fate(true))
				e.targetDone(&x.ref)
			}
		}
	}
	if e.err != nil {
		e.rememberEnded(q.ClientID())
		q.deleteGaps(nil)
	} else {
		b := e.open.batch
		e.open.ended = append(e.open.ended, q.ClientID())
		b.Delete(sidKey('s', q.sid), nil)
		b.Delete(sidKey('a', q.sid), nil)
		q.deleteGaps(b)
		if q.w != nil {
			for id := range q.w.inbound {
				b.Delete(idKey('d', q.sid, id), nil)
			}
			for id := range q.w.out {
				b.Delete(idKey('o', q.sid, id), nil)
			}
		}
		if q.has&hasSubs != 0 {
			e.orphans = append(e.orphans, q.sid)
		}
	}
	q.keepQuota(session.Quota{})
	q.left = true
	q.ended = true
	q.w = nil
	q.wait.Store(nil)
}

// reportDrops reports the ended session's dropped messages, and returns its messages of shared subscriptions, which
// other members may get. It reads the disk, so the caller must not hold mu.
func (l *ending) reportDrops() (shared []store.Delivery) {
	if l.q == nil {
		return nil
	}
	e := l.q.e
	for range l.unread {
		e.o.OnDrop(l.q.ClientID(), nil, store.SessionEnded)
	}
	for _, m := range l.lost {
		e.o.OnDrop(l.q.ClientID(), m, store.SessionEnded)
	}
	for _, d := range l.shared {
		if d.Msg == nil && l.disk != nil {
			m, err := readMessage(l.disk, d.LSN)
			if err != nil {
				l.q.unreadable(d.LSN, err)
			}
			d.Msg = m
		}
		if d.Msg != nil {
			shared = append(shared, d)
			continue
		}
		e.mu.Lock()
		l.q.settle(d.LSN, store.Unreadable.Fate(true))
		e.mu.Unlock()
	}
	if l.disk != nil {
		defer e.users.Done()
		if err := l.disk.Close(); err != nil {
			e.log.Error("close snapshot", "err", err)
		}
	}
	return shared
}
