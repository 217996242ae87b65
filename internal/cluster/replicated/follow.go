package replicated

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"

	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// A checkpoint is written when one of these limits is reached. Afterwards the saved messages can be evicted from
// memory.
const (
	checkpointPeriod = 1000     // milliseconds since the last checkpoint
	checkpointBytes  = 16 << 20 // bytes of the log applied since then
	checkpointQueued = 3 << 20  // bytes of unsaved messages
	// These limits on unsaved.changes bound how long a checkpoint delays the next block. Clients change the same
	// sessions repeatedly, so an early checkpoint wastes work. Deferred steps change each item only once, so the lower
	// limit applies while steps are pending.
	checkpointChanges, checkpointSteps = 24 << 10, 6 << 10
)

// follow applies the log until the engine ends.
func (e *Engine) follow() error {
	defer e.saving.Wait()
	for {
		truncated, err := e.net.Follow(e.life, e.state.Load().position, e.apply)
		if !truncated {
			return err
		}
		e.joined.Store(false)
		if e.helloApplied {
			e.o.Logger.Warn("this node is further behind than the log reaches, and starts again from a copy")
			e.abandon()
		}
		e.saving.Wait()
		e.forgetState()
		e.catalog.beginCopy()
		if err := e.copyState(); err != nil {
			return err
		}
		if err := e.load(); err != nil {
			return err
		}
		st := e.state.Load()
		if n := st.node(st.self); n != nil && e.writer.oldest(header{incarnation: n.incarnation, number: 1}) != nil {
			e.writer.confirm(e.now()) // the copy includes the hello, so the node joins with its next block
			e.helloApplied = true
		}
	}
}

// forgetState frees the memory of a state that a copy will replace.
func (e *Engine) forgetState() {
	e.mu.Lock()
	defer e.mu.Unlock()
	old := e.state.Load()
	st := newState(old.logID, old.self, e.o.Memory)
	st.format = old.format
	st.position = old.position
	st.now = old.now
	st.offset = old.offset
	st.rules = old.rules
	st.nodes = old.nodes
	e.state.Store(st)
	e.writer.estimateWith(st)
}

// abandon disconnects all clients and fails all pending calls, because the part of the log that holds their results has
// been truncated.
func (e *Engine) abandon() {
	e.helloApplied = false
	e.cutOffClients()
	for _, b := range e.writer.restart() {
		for _, w := range b.waiters {
			w.completer.Done(w.token, store.ErrSessionLost)
		}
	}
}

// apply applies one block, and tells the broker what has happened.
func (e *Engine) apply(position uint64, encoded []byte) error {
	h, records, err := decodeBlock(encoded)
	if err != nil {
		return fmt.Errorf("%w: block %d: %w", errBlock, position, err)
	}
	st := e.state.Load()
	now := e.now()
	own := e.writer.oldest(h)
	formatBefore := st.format
	if own != nil && !e.helloApplied {
		e.reportLostCheckpoints(st)
	}
	accepted, released := e.applyLocking(position, binary.BigEndian.Uint32(encoded[len(encoded)-crc32.Size:]), h, records, own)
	if err := e.updateCatalog(st.effects.changes, own != nil && accepted); err != nil {
		return fmt.Errorf("update the catalog in %s: %w", e.o.Dir, err)
	}
	nameTaken := accepted && own == nil && h.node == st.self
	switch {
	case e.helloApplied && (st.node(st.self) == nil || nameTaken):
		return errors.New("this node was removed from the cluster, or another one has started with its name")
	case e.joined.Load():
		e.awaitRelayed(h.node, st.effects.begun, st.effects.relayed)
		e.report(h.node, &st.effects)
	case own != nil: // its hello has disconnected its former clients
		e.reportLosses(&st.effects)
	}
	if accepted && h.number == 1 {
		e.relaying.restart(h.node)
	}
	if own != nil && accepted {
		e.helloApplied = true
		e.writer.confirm(now)
		e.confirmedAt.Store(now)
		e.join(st)
		for _, w := range own.waiters {
			if w.needsBarrier {
				e.barrier.hold(w, position)
			} else {
				w.completer.Done(w.token, w.err)
			}
		}
	}
	for _, h := range st.effects.evicted {
		h.sink.Evict()
	}
	for _, c := range released {
		c.propose(claimPolitely)
	}
	e.unsavedBytes += len(encoded) + st.work*16 // a queue entry counts as 16 bytes
	if st.effects.audit {
		e.auditLedger(st)
	}
	if st.effects.audit || st.format != formatBefore || e.checkpointDue(st, now) {
		e.save(st.effects.audit)
	}
	clear(st.effects.arrivals)
	clear(st.effects.direct)
	clear(st.targets)
	st.effects = effects{arrivals: st.effects.arrivals[:0], direct: st.effects.direct[:0]}
	return nil
}

// checkpointDue reports whether enough time has passed, or enough has changed, for the next checkpoint.
func (e *Engine) checkpointDue(st *state, now int64) bool {
	changes := st.unsaved.changes() + st.ledger.Unsaved()
	manyChanges := changes >= checkpointChanges || (changes >= checkpointSteps && st.isBehind())
	if now-e.savedAt >= checkpointPeriod || manyChanges {
		return true
	}
	return int64(e.unsavedBytes) >= e.o.Memory.Share(checkpointBytes) || st.unsaved.bytes >= e.o.Memory.Share(checkpointQueued)
}

// updateCatalog applies the catalog changes of a block. The parameter current is true if this node wrote the block,
// which shows that the node has caught up with the log.
func (e *Engine) updateCatalog(changes []loggedChange, current bool) error {
	for _, c := range changes {
		if err := e.catalog.apply(c); err != nil {
			return err
		}
	}
	if current {
		return e.catalog.caughtUp()
	}
	return nil
}

// applyLocking takes the lock and applies a block to the state. The parameter own is nil unless this node wrote the
// block. In that case it is the writer's copy, whose waiters get the results of the records.
//
// applyLocking reports whether the state accepted the block rather than ignoring it. It also returns the claims whose
// sessions have become free.
func (e *Engine) applyLocking(position uint64, sum uint32, h header, records []byte, own *block) (accepted bool, released []*claim) {
	e.mu.Lock()
	defer e.mu.Unlock()
	st := e.state.Load()
	leap := h.time - e.now() - st.offset
	st.offset += max(leap, 0)
	if leap > maxUptimeStep && e.joined.Load() { // another node has counted more downtime
		st.correctTimes()
		clear(e.wallLeads)
	}
	var waiters []waiter
	if own != nil {
		waiters = own.waiters
	}
	accepted = st.applyBlock(position, h, records, func(i int, r *record, err error) {
		awaited := len(waiters) > 0 && waiters[0].index == i
		if r.kind == kindChange && err == nil {
			c := loggedChange{Change: r.change, at: place{position, i}}
			if awaited {
				c.waiter = &waiters[0]
			}
			st.effects.changes = append(st.effects.changes, c)
		}
		if !awaited {
			return
		}
		subscribes := r.kind == kindSubscribe || r.kind == kindAmend
		waiters[0].needsBarrier = subscribes
		if c, ok := waiters[0].completer.(*claim); ok {
			c.applied(st, err)
			waiters[0].needsBarrier = c.state != nil && len(c.state.Subs) > 0
		}
		publishesQoS0 := r.msg != nil && r.msg.QoS() == 0 && r.kind != kindQueueSys
		if r.kind == kindClaim || subscribes || publishesQoS0 {
			e.relaying.after.Store(position)
		}
		if err == nil {
			st.noteResult(waiters[0].completer, r)
		}
		if err == nil && r.onlyHistories {
			err = store.ErrUnmatched
		}
		waiters[0].err = err
		waiters = waiters[1:]
	})
	e.hashes.add(st, sum)
	if accepted {
		e.noteClock(st, h)
	}
	for _, id := range st.effects.released {
		if c := e.handovers[id]; c != nil {
			delete(e.handovers, id)
			released = append(released, c)
		}
	}
	next := int64(math.MaxInt64)
	if s := st.deadlines.first(); s != nil {
		next = s.deadline.key
	}
	if st.isBehind() {
		next = 0
	}
	if len(st.wills.inOrder)+len(e.afterWills) > 0 {
		signal(e.willsDue)
	}
	e.noteOutcomes(st)
	e.nextDeadline.Store(next)
	e.writer.crowded.Store(len(st.broadcasts) >= manyBroadcasts)
	e.writer.rivals.Store(st.otherSendersOfParts())
	e.offset.Store(st.offset)
	e.format.Store(uint32(max(e.writtenFormat(), st.format)))
	e.relaying.off.Store(st.rules.QueueQoS0)
	return accepted, released
}

func (e *Engine) join(st *state) {
	if e.joined.Load() {
		return
	}
	e.mu.Lock()
	st.correctTimes()
	e.mu.Unlock()
	e.delivered.advance(st.position)
	e.joined.Store(true)
	signal(e.firstJoin)
}

func (e *Engine) report(node string, x *effects) {
	if len(x.arrivals) > 0 {
		e.countLost(e.deliverBlock(node, e.state.Load().position, x.arrivals), node, errFramesLost)
	}
	for _, h := range x.ready {
		h.sink.Ready()
	}
	e.reportLosses(x)
	if x.outcomes && e.o.Outcomes != nil {
		e.o.Outcomes()
	}
	e.delivered.advance(e.state.Load().position)
	for _, name := range x.failed {
		e.o.Logger.Warn("a node is silent, and its clients count as disconnected", "node", name)
	}
}

func (e *Engine) reportLosses(x *effects) {
	for _, d := range x.drops {
		if d.msg == nil && d.stored != nil { // only the database has its payload
			d.msg = e.state.Load().outline(d.stored)
		}
		e.o.Dropped(d.clientID, d.msg, d.why)
	}
	announceSettled(x.settled)
	for range x.expired {
		e.o.Expired()
	}
	e.withdrawForbidden(x.unchecked)
}
