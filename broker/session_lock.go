package broker

import (
	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// lockedSession is a session between worker.lock and worker.unlock. A function that may drop or decline a message takes
// this type, because the consequences have to wait until the lock is released.
type lockedSession struct {
	*session
	notes *lockNotes
}

// lockNotes are valid while the lock of one session is held.
type lockNotes struct {
	unsettled bool // one of the other fields is in use
	lost      []lostMessage
	declined  []store.Delivery      // see deny
	filters   *topic.Tree[struct{}] // see matchesSubscription
	groups    map[uint32]bool       // see isMember
}

// lostMessage is a message that was dropped while the lock of its session was held.
type lostMessage struct {
	m            *packet.Publish
	why          DropReason
	direct       bool // it has bypassed the store
	possiblySent bool
}

// lock locks a session. A worker locks only one session at a time.
func (w *worker) lock(s *session) lockedSession {
	s.mu.Lock()
	return lockedSession{s, &w.lockNotes}
}

// lose records the drop of a direct message that has not been sent.
func (s lockedSession) lose(m *packet.Publish, why DropReason) {
	s.note(lostMessage{m: m, why: why, direct: true})
}

// loseSlot records the drop of m, the message of x. If it came from the store, the caller sees to its removal there.
func (s lockedSession) loseSlot(x *qos.Slot, m *packet.Publish, why DropReason) {
	s.note(lostMessage{m: m, why: why, direct: x.Flags&qos.Durable == 0, possiblySent: x.WasSent()})
}

// note records a dropped message, which unlock reports.
func (s lockedSession) note(l lostMessage) {
	s.notes.lost = append(s.notes.lost, l)
	s.notes.unsettled = true
}

// unlock releases a session. Then it reports the messages that were dropped under the lock, and passes declined
// messages of shared subscriptions on to other members.
func (w *worker) unlock(s lockedSession) {
	s.mu.Unlock()
	if s.notes.unsettled {
		w.b.settleNotes(s.session, s.notes)
	}
}

func (b *Broker) settleNotes(s *session, notes *lockNotes) {
	if notes.declined != nil {
		other := b.borrow() // the caller's worker may be in the middle of a message
		b.shape.decline(other, s, notes.declined)
		b.giveBack(other)
	}
	for _, l := range notes.lost {
		b.recordDrop(s, l.m, l.why)
		if l.direct {
			b.settleDirect(s, l.m, outcome.Drop(l.why, l.possiblySent))
		}
		b.confirmDropped(s, l.m, s.wanted(l.why))
	}
	clear(notes.lost)
	if cap(notes.lost) > 64 {
		notes.lost = nil
	}
	*notes = lockNotes{lost: notes.lost[:0]}
}
