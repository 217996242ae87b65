package replicated

import (
	"cmp"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/ownclient"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// The ledger of tracked messages is part of the state. The record that queues a message opens its rows, and whatever
// removes an entry records its fate. The end of the block closes the rows that are decided. A copy is named by the
// number of its session and the serial of its message, because compact changes the serials of entries.

// rowWork is the work to open or change a row of the ledger; see blockWork.
const rowWork = 3

// outcomes is the part of the state that follows tracked messages, from format 15 on.
type outcomes struct {
	ledger   *outcome.Ledger
	tracked  map[uint64]outcome.ID // of the stored messages, by their serials, because a note may be on disk only
	promised int64                 // the cost of the rows that pending broadcasts will still open
	lastWall int64                 // of the latest block that had a wall clock
}

func (st *state) newLedger() *outcome.Ledger {
	return outcome.New(outcome.Options{IsRecipient: st.isRecipient, RetainedID: st.retainedIndex.RetainedID, SkipsSleepers: true})
}

func (st *state) isRecipient(clientID string) bool {
	if !ownclient.Is(clientID) {
		return true
	}
	s := st.sessions[clientID]
	return st.knowsCommands() && s != nil && s.isForward() && s.connection.Address == store.BridgeAddress
}

// copyOf returns the name of a queued message in the ledger.
func (s *session) copyOf(m *message) outcome.Copy {
	return outcome.Copy{Session: s.number, Position: m.serial}
}

// directCopy returns the name of a delivery that bypasses the queue.
func (s *session) directCopy() outcome.Copy { return outcome.Copy{Session: s.number} }

// noteTracked remembers the ID of a message that is about to be stored, if it has one.
func (st *state) noteTracked(m *message) {
	if m.publish != nil && store.IsTracked(m.publish) && st.tracksMessages() {
		put(&st.tracked, m.serial, store.TrackedID(m.publish))
		st.unsaved.tracked = append(st.unsaved.tracked, m.serial)
	}
}

// forgetTracked forgets the ID of a message that has left the store.
func (st *state) forgetTracked(m *message) {
	if st.isTracked(m) {
		delete(st.tracked, m.serial)
		st.unsaved.tracked = append(st.unsaved.tracked, m.serial)
	}
}

// isTracked reports whether a stored message is tracked. m may be nil.
func (st *state) isTracked(m *message) bool {
	if len(st.tracked) == 0 || m == nil {
		return false
	}
	_, is := st.tracked[m.serial]
	return is
}

// rowsPlanned describes the rows of a message that has been matched, but not yet accepted.
type rowsPlanned struct {
	cost int64 // with the head
	late int64 // the part of cost that is left to a broadcast
	// hasLateCopies is set if the broadcast queues the message for a recipient.
	hasLateCopies bool
}

// planRows returns the cost of a tracked message in the ledger.
func (st *state) planRows(h *outcome.Head, found *matched) (plan rowsPlanned) {
	var rows int64
	for _, s := range found.subscribers {
		if !st.isRecipient(s.clientID) {
			continue
		}
		rows += outcome.RowCost(s.clientID)
		if found.broadcast && s.awaitsBroadcasts() {
			plan.late += outcome.RowCost(s.clientID)
		}
	}
	for _, s := range found.members {
		rows += outcome.RowCost(s.clientID)
	}
	isLate := func(t target) bool { return t.awaitsBroadcast() && st.isRecipient(t.session.clientID) }
	plan.hasLateCopies = slices.ContainsFunc(st.targets, isLate)
	plan.cost = outcome.Cost(h, 1, 0) + rows // with the row that has no recipient
	if rows > 0 && !found.noMember {
		plan.cost -= outcome.RowCost("")
	}
	return plan
}

// beginTracking adds a message to the ledger, with all rows that its broadcast does not open later.
func (st *state) beginTracking(t *store.Tracking, m *message, found *matched, plan rowsPlanned) {
	h := &t.Head
	st.ledger.Begin(*h, plan.late > 0 && (plan.hasLateCopies || !st.awaitsSleepers(m)))
	if st.knowsCommands() {
		for _, s := range slices.Concat(found.subscribers, found.members) {
			st.ledger.LimitShare(h.ID, s.clientID, t.MaxSize)
		}
	}
	st.promised += plan.late
	for _, to := range st.targets {
		st.openCopy(to.session, m)
	}
	for _, s := range found.unqueued {
		switch {
		case s.node != nil:
			st.work += rowWork
			st.ledger.Add(h.ID, s.clientID, s.directCopy())
		case !found.broadcast || !s.awaitsBroadcasts():
			st.missOffline(s, m)
		}
	}
	if found.noMember {
		st.ledger.Miss(h.ID, "", store.NoMember.Fate(false))
	}
}

// openCopy records that a stored message is about to be queued for s.
func (st *state) openCopy(s *session, m *message) {
	if st.isTracked(m) {
		st.work += rowWork
		st.ledger.Add(st.tracked[m.serial], s.clientID, s.copyOf(m))
	}
}

// missOffline records that an absent client does not get a message, because it is not of a kind that is queued.
func (st *state) missOffline(s *session, m *message) {
	if st.isTracked(m) && !st.awaitsSleepers(m) {
		st.work += rowWork
		st.ledger.Miss(st.tracked[m.serial], s.clientID, outcome.Drop(outcome.Offline, false))
	}
}

// awaitsSleepers reports whether the absent clients for which a message is not queued count as later subscribers.
func (st *state) awaitsSleepers(m *message) bool {
	return st.knowsCommands() && m.retain && !st.rules.NoRetain
}

// keepPromise notes that a broadcast has opened the row of s.
func (st *state) keepPromise(s *session, m *message) {
	if st.isTracked(m) && st.isRecipient(s.clientID) {
		st.promised -= outcome.RowCost(s.clientID)
	}
}

// closeCopy records the fate of a message that has left the queue of s, or was not admitted. m may be nil.
func (st *state) closeCopy(s *session, m *message, f outcome.Fate) {
	if st.isTracked(m) {
		st.work += rowWork
		st.ledger.Settle(s.copyOf(m), f)
	}
}

// closeAnswered is closeCopy for a record of kindAck or kindPubrec.
func (st *state) closeAnswered(s *session, m *message, r *record) {
	if len(st.tracked) > 0 { // this saves other traffic the rest
		st.closeCopy(s, m, cmp.Or(r.fate, outcome.Fate{State: outcome.Acknowledged}))
	}
}

// moveCopy records that a message of a shared subscription is about to be queued for another member.
func (st *state) moveCopy(from, to *session, e removed) {
	m := e.message
	if !st.isTracked(m) {
		return
	}
	st.work += 2 * rowWork
	holder := func(s *session) outcome.Holder { return outcome.Holder{Client: s.clientID, Copy: s.copyOf(m)} }
	st.ledger.Move(st.tracked[m.serial], holder(from), holder(to), e.possiblySent)
}

// outcomeRulesOut reports whether a message is tracked, and the outcome of s says that it never arrives. m may be nil.
func (st *state) outcomeRulesOut(s *session, m *message) bool {
	return st.isTracked(m) && st.ledger.RulesOut(st.tracked[m.serial], s.clientID)
}

// closeUnsent records the fate of a message that a node has given back, and that no other client can take.
func (st *state) closeUnsent(s *session, e removed, forbidden bool) {
	fate := outcome.Drop(outcome.Unknown, true)
	if forbidden {
		fate = outcome.Drop(event.DropDenied, e.possiblySent)
	}
	st.closeCopy(s, e.message, fate)
}

// closeDirect settles the direct deliveries of a connection that has ended before its node has reported their fates.
func (st *state) closeDirect(s *session, why outcome.Reason) {
	st.ledger.SettleSession(s.number, outcome.Drop(why, true))
}

// applyDirect applies a record of kindAddDirect or kindSettleDirect.
func (st *state) applyDirect(r *record) {
	st.work += rowWork
	row := r.row
	s := st.sessions[row.Client]
	connected := s != nil && s.node == st.writer
	switch {
	case r.kind == kindAddDirect && connected:
		st.ledger.Add(row.ID, row.Client, s.directCopy())
	case r.kind == kindAddDirect:
		st.ledger.Miss(row.ID, row.Client, outcome.Drop(outcome.Offline, true))
	case connected: // or else the end of the connection has settled it
		st.ledger.SettleDirect(row.ID, row.Client, r.fate)
	}
}

// prune applies a record of kindPrune. It spares pending broadcasts, because a message gets no rows once it has lost
// some.
func (st *state) prune(g outcome.Garbage) {
	for _, b := range st.broadcasts {
		if id, tracked := st.tracked[b.message.serial]; tracked {
			g.Rows = slices.DeleteFunc(g.Rows, func(row outcome.Key) bool { return row.ID == id })
		}
	}
	st.work += rowWork * (len(g.Rows) + len(g.Messages))
	st.ledger.Prune(g)
}

// owesRows reports whether a broadcast up to the given serial has yet to open rows.
func (st *state) owesRows(upTo uint64) bool {
	return slices.ContainsFunc(st.broadcasts, func(b *broadcast) bool { return b.message.serial <= upTo && st.isTracked(b.message) })
}

// closeRows ends the changes of a block. They are durable, because the block is in the log.
func (st *state) closeRows() {
	if !st.tracksMessages() {
		return
	}
	if st.wall != 0 {
		st.lastWall = st.wall
	}
	st.ledger.Close(st.lastWall)
	if st.ledger.Confirm() {
		st.effects.outcomes = true
	}
}

// strayCopies counts the copies that a row waits for in vain, and the queued copies that have no row.
func (st *state) strayCopies() (count int) {
	if len(st.tracked) == 0 && st.ledger.Usage().Pinned == 0 {
		return 0
	}
	exists := map[outcome.Copy]bool{{}: true} // the zero copy holds a row during an import
	for _, s := range st.byNumber {
		if s.node != nil {
			exists[s.directCopy()] = true
		}
		for m := range s.messages {
			if !st.isTracked(m) {
				continue
			}
			exists[s.copyOf(m)] = true
			if !ownclient.Is(s.clientID) && st.lacksRow(s, m) { // a bridge may have messages from format 15
				count++
			}
		}
	}
	waiting := st.ledger.Withdrawable(outcome.Selection{})
	for _, id := range waiting {
		for _, row := range st.ledger.OpenRows(id) {
			count += len(slices.DeleteFunc(row.Copies, func(c outcome.Copy) bool { return exists[c] }))
		}
	}
	return count
}

// lacksRow reports whether the ledger has no row for a queued message, although it has pruned none.
func (st *state) lacksRow(s *session, m *message) bool {
	if st.ledger.Has(s.copyOf(m)) {
		return false
	}
	p := st.ledger.Query(outcome.Query{Selection: outcome.Selection{ID: st.tracked[m.serial]}, Client: s.clientID})
	return p.Messages > 0 && !p.Incomplete && p.Counts == outcome.Counts{}
}

// messages yields the messages that are queued or in flight, in no particular order.
func (s *session) messages(yield func(*message) bool) {
	for _, f := range s.inflight {
		if f.message != nil && !yield(f.message) {
			return
		}
	}
	for _, e := range s.queue.all() {
		if !yield(e.message) {
			return
		}
	}
}

// saveOutcomes writes the rows of a checkpoint that concern tracked messages. See state.checkpoint.
func (st *state) saveOutcomes(write func(key, value []byte)) {
	var k []byte
	st.ledger.Save(func(key, value []byte) {
		k = append(append(k[:0], keyLedger), key...)
		write(k, value)
	})
	for _, serial := range st.unsaved.tracked {
		var value []byte
		if id, stored := st.tracked[serial]; stored {
			value = id[:]
		}
		write(key(keyTracked, "", serial), value)
	}
}

func (c *codec) trackedID(id *outcome.ID) {
	read := c.bytes(id[:])
	if c.reading && len(read) != len(id) {
		c.fail(store.ErrDamaged)
	}
	copy(id[:], read)
}

func (c *codec) tracking(t *store.Tracking) {
	number(c, &t.MaxSize)
	c.trackedID(&t.Head.ID)
	if !c.reading {
		c.bytes(t.Head.Append(nil))
		return
	}
	var err error
	if t.Head, err = outcome.ParseHead(t.Head.ID, c.bytes(nil)); err != nil {
		c.fail(store.ErrDamaged)
	}
}

// fate writes or reads a final fate.
func (c *codec) fate(f *outcome.Fate) {
	if !c.reading {
		c.bytes(f.Append(nil))
		return
	}
	var err error
	if *f, err = outcome.ParseFate(c.bytes(nil)); err != nil || f.State == outcome.Waiting {
		c.fail(store.ErrDamaged)
	}
}

func (c *codec) rowKey(k *outcome.Key) {
	c.trackedID(&k.ID)
	c.text(&k.Client)
}
