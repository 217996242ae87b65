package disk

import (
	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// A message gets its packet identifier when it is queued, and the record of its targets has it. But a connected client
// gets messages before they are written, so a crash can lose the last ones. The record of a connected session therefore
// reserves identifiers in advance, and after a crash the session continues behind them.
//
// Callers hold the engine's lock.

// A connection begins with a short reservation, so that many crashes in a row do not use up the identifiers. Each
// renewal doubles it. Half of the longest one outlasts any group, so a steady stream needs no commit of its own.
const (
	minReservation = 1024
	maxReservation = 4 * segSize
)

// legacyID is where the identifiers of older formats count from. It is far from those that their releases have sent,
// which began with 1 at each start.
const legacyID = 1 << 15

// reservation has the packet identifiers that a connection may use. Its zero value reserves nothing and allows all.
type reservation struct {
	renewedAt uint64 // the message in whose group the last renewal is; 0 if that is known to be committed
	safe      int32  // how many identifiers are left according to the disk; below 0 if messages have others
	left      uint16 // how many are left according to the last renewal
	size      uint16
}

// numbering is what the record of a session says about packet identifiers.
type numbering struct {
	savedAt    uint64 // the last message at that time
	resendUpTo uint64 // see window
	lastID     uint16 // the last one that was used or reserved
	reserves   bool   // the session was connected
}

// reserveIDs begins the reservation of a connection. The caller saves the session, and lets the connection wait for it.
func (w *window) reserveIDs() {
	w.ids = reservation{safe: minReservation, left: minReservation, size: minReservation}
}

// assignID gives the next packet identifier to a message, unless it has QoS 0.
func (q *queue) assignID(r *ref) {
	if r.qos == 0 {
		return
	}
	q.e.raiseFormat(idFormat)
	q.lastID = qos.Advance(q.lastID, 1)
	r.id = q.lastID
	if q.w == nil || q.w.ids.size == 0 {
		return
	}
	x := &q.w.ids
	x.refresh(q.e.written)
	x.safe = max(x.safe-1, -1)
	x.left--
	if x.left < x.size/2 && q.e.err == nil {
		x.size = min(2*x.size, maxReservation)
		x.left = x.size
		x.renewedAt = r.lsn
		q.e.open.sync = true
		q.save()
	}
}

// refresh notes that the last renewal is on the disk, if the messages up to written include it.
func (x *reservation) refresh(written uint64) {
	if x.renewedAt != 0 && x.renewedAt <= written {
		x.safe = int32(x.left)
		x.renewedAt = 0
	}
}

// lacksReservation reports whether a crash could give the identifier of an uncommitted message to another one.
func (q *queue) lacksReservation() bool {
	if q.w == nil || q.w.ids.safe >= 0 {
		return false
	}
	q.w.ids.refresh(q.e.written)
	return q.w.ids.safe < 0
}

// numbering returns what the record of the session has to say.
func (q *queue) numbering() numbering {
	n := numbering{savedAt: q.last, lastID: q.lastID}
	if w := q.w; w != nil {
		n.lastID = qos.Advance(n.lastID, uint64(w.ids.left))
		if q.hasUncertain() {
			n.resendUpTo = w.resendUpTo
		}
	}
	return n
}

// follow continues the numbering behind an unfinished message that is newer than the record. Only the record of a
// connected session is ahead of its messages.
func (n *numbering) follow(lsn uint64, id uint16) {
	if id != 0 && lsn > n.savedAt && !n.reserves {
		n.lastID = id
	}
}

// idAt returns the packet identifier of a stored target. In older formats it follows from the number of the message.
func (h *deliveryOpts) idAt(lsn uint64) uint16 {
	if h.id == 0 && h.qos > 0 {
		return qos.Advance(legacyID, lsn)
	}
	return h.id
}

// continueIDs applies the numbering to a session whose queue has been loaded.
func (q *queue) continueIDs(n numbering) {
	q.lastID = n.lastID
	if q.waiting() <= n.resendUpTo {
		q.ensureWindow().resendUpTo = n.resendUpTo
	}
}

// loseTrack records that a crash has ended the connection, which may have sent any queued message. Those before a
// recorded one join it in flight, so that they are sent again in their order [MQTT-4.6.0-1].
func (q *queue) loseTrack() {
	if q.n() == 0 {
		return
	}
	w := q.ensureWindow()
	newest := uint64(0)
	w.resendUpTo = q.last
	for _, o := range w.out {
		newest = max(newest, o.lsn)
	}
	for q.waiting() < newest {
		p := q.wait.Load().walk()
		r := p.next()
		if _, inUse := w.out[r.id]; inUse || r.qos != 1 {
			return
		}
		q.saveOutbound(q.handOut(), r.id, outbound{lsn: r.lsn})
	}
}

// hasUncertain reports whether an unfinished message may have been sent before a crash.
func (q *queue) hasUncertain() bool {
	return q.w != nil && q.w.resendUpTo != 0 && q.floor() <= q.w.resendUpTo
}

// resendFlag returns store.Resend if a queued message may have been sent before a crash.
func (w *window) resendFlag(r *ref) uint8 {
	if r.qos == 1 && r.lsn <= w.resendUpTo { // one with QoS 2 is recorded before it is sent
		return store.Resend
	}
	return 0
}

// RecordUnacknowledged implements store.Session. It takes the lock itself.
func (q *queue) RecordUnacknowledged(lsn uint64, id, rank uint16) {
	q.e.mu.Lock()
	defer q.e.mu.Unlock()
	i := q.place(lsn)
	if i < 0 || q.e.err != nil {
		return
	}
	if o := q.w.out[id]; o.lsn != lsn || rank != 0 {
		q.saveOutbound(i, id, outbound{lsn: lsn, rank: rank, recorded: o.lsn == lsn && o.recorded})
	}
}
