package replicated

import (
	"cmp"
	"context"
	"iter"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// An operator can withdraw waiting messages. Their positions are the serials of the messages, because compact changes
// those of the entries. One node finds the entries, and names them in records of bounded size. If the client is
// connected, that must be its node, because no other one knows which messages it has sent.

// withdrawalsPerRecord keeps a record small, so that applying it delays no other.
const withdrawalsPerRecord = 1024

// withdrawal is the content of a record of kindWithdraw.
type withdrawal struct {
	entries []entryName
	dropped []store.Waiting // the result; it is not stored
}

// entryName identifies a queue entry by its own serial and that of its message.
type entryName struct{ serial, message uint64 }

func (c *codec) withdrawal(w *withdrawal) {
	list(c, &w.entries, func(c *codec, x *entryName) {
		number(c, &x.serial)
		number(c, &x.message)
	})
}

// withdrawEntries drops the entries that still have their messages, unless the client has connected since they were
// chosen. It first queues the pending broadcasts, so that the writer can find them.
func (st *state) withdrawEntries(r *record) {
	s := st.sessions[r.name]
	if s == nil {
		return
	}
	st.catchUp(s)
	if s.claimed != r.serial {
		return
	}
	q := &s.queue
	for _, x := range r.withdrawal.entries {
		if x.serial < q.first || x.serial >= q.end() {
			continue
		}
		if e := q.entries[x.serial-q.first]; e.message != nil && e.message.serial == x.message {
			r.withdrawal.dropped = append(r.withdrawal.dropped, s.waitingOf(x.serial, e))
			st.drop(s, x.serial, store.Withdrawn)
		}
	}
}

func (s *session) waitingOf(serial uint64, e entry) store.Waiting {
	return store.Waiting{Position: e.message.serial, Size: e.message.bytes, Uncertain: e.at(serial, s.resendBelow).flags&store.Resend != 0}
}

// waiting yields the entries that this node has neither sent nor reserved.
func (s *session) waiting(yield func(uint64, entry) bool) {
	h := s.handle
	for serial, e := range s.queue.all() {
		waits := h == nil || (serial >= h.next && !h.leaving[serial])
		if waits && !yield(serial, e) {
			return
		}
	}
}

// unacknowledged yields the messages in flight, as far as this node knows them.
func (s *session) unacknowledged(yield func(uint64, entry) bool) {
	for _, serial := range sortedKeys(s.inflight) {
		if e := s.inflight[serial].entry; e.message != nil && !yield(serial, e) {
			return
		}
	}
	h := s.handle
	if h == nil {
		return
	}
	for _, serial := range sortedKeys(h.droppedInFlight) {
		if !yield(serial, entry{h.droppedInFlight[serial].stored, new(deliveryOptions)}) {
			return
		}
	}
	for serial, e := range s.queue.all() {
		if serial >= h.next {
			return
		}
		if !h.leaving[serial] && !yield(serial, e) {
			return
		}
	}
}

// Waiting implements store.Withdrawer.
func (e *Engine) Waiting(clientID string, limit int) iter.Seq2[store.Waiting, store.ReadMessage] {
	return e.listEntries(clientID, limit, (*session).waiting)
}

// InFlight implements store.Cluster.
func (e *Engine) InFlight(clientID string, limit int) iter.Seq2[store.Waiting, store.ReadMessage] {
	return e.listEntries(clientID, limit, (*session).unacknowledged)
}

// listEntries collects entries of a session under the lock, and yields them without it. A compaction may renumber the
// entries meanwhile, so it collects all at once, but keeps only nine bytes of each.
func (e *Engine) listEntries(
	clientID string, limit int, entries func(*session, func(uint64, entry) bool),
) iter.Seq2[store.Waiting, store.ReadMessage] {
	return func(yield func(store.Waiting, store.ReadMessage) bool) {
		var batches []listedBatch
		listed := 0
		e.mu.Lock()
		st := e.state.Load()
		if s := st.sessions[clientID]; s != nil && limit > 0 {
			entries(s, func(serial uint64, x entry) bool {
				if listed%store.ListedAtOnce == 0 {
					batches = append(batches, listedBatch{})
				}
				b := &batches[len(batches)-1]
				b.messages = append(b.messages, x.message)
				b.uncertain = append(b.uncertain, s.waitingOf(serial, x).Uncertain)
				listed++
				return listed < limit
			})
		}
		e.mu.Unlock()
		for _, b := range batches {
			read := func(from, to int) []*packet.Publish { return e.readWaiting(st, b.messages[from:to]) }
			if !store.YieldWaiting(e.describeBatch(b), read, yield) {
				return
			}
		}
	}
}

// listedBatch is a part of what listEntries has collected.
type listedBatch struct {
	messages  []*message
	uncertain []bool
}

func (e *Engine) describeBatch(b listedBatch) []store.Waiting {
	all := make([]store.Waiting, len(b.messages))
	e.mu.Lock()
	defer e.mu.Unlock()
	for i, m := range b.messages {
		all[i] = store.Waiting{Position: m.serial, Size: m.bytes, Uncertain: b.uncertain[i]}
	}
	return all
}

// readWaiting returns the packets of messages, with nil for those that have left the store.
func (e *Engine) readWaiting(st *state, some []*message) []*packet.Publish {
	want := make([]fetched, len(some))
	e.mu.Lock()
	for i, m := range some {
		want[i] = fetched{entry: uint64(i), of: m, publish: m.publish}
		if m.references == 0 { // a full queue has dropped it in flight
			want[i].publish = st.outline(m)
		}
	}
	e.mu.Unlock()
	packets := make([]*packet.Publish, len(some))
	for _, x := range e.fetch(st, want) {
		packets[x.entry] = x.publish
	}
	return packets
}

// pendingWithdrawal waits for one record of kindWithdraw.
type pendingWithdrawal struct {
	entries []entryName
	dropped []store.Waiting // see noteResult
	result  chan error
}

// Done implements store.Completer.
func (p *pendingWithdrawal) Done(_ uint64, err error) { p.result <- err }

// Withdraw implements store.Withdrawer. A compaction or a new connection makes records miss their entries, so it looks
// again until none is left. That takes few rounds, because a compaction needs half of the queue to be gone.
func (e *Engine) Withdraw(ctx context.Context, clientID string, positions []uint64) (dropped []store.Waiting, err error) {
	if err := e.requireFormat(ctx, format14); err != nil {
		return nil, err
	}
	if len(positions) == 0 {
		return nil, e.callInTime(ctx, record{kind: kindWithdraw, name: clientID, withdrawal: new(withdrawal)})
	}
	for {
		if err := cmp.Or(ctx.Err(), e.Available()); err != nil {
			return dropped, err
		}
		entries, claimed, err := e.reserveEntries(clientID, positions)
		if len(entries) == 0 {
			return dropped, err
		}
		for _, call := range e.proposeWithdrawal(clientID, claimed, entries) {
			if err := e.awaitInTime(ctx, call.result); err != nil {
				return dropped, err
			}
			dropped = append(dropped, call.dropped...)
		}
	}
}

// proposeWithdrawal writes the records that withdraw entries from a session with the given latest claim.
func (e *Engine) proposeWithdrawal(clientID string, claimed uint64, entries []entryName) (calls []*pendingWithdrawal) {
	for some := range slices.Chunk(entries, withdrawalsPerRecord) {
		call := &pendingWithdrawal{entries: some, result: make(chan error, 1)}
		calls = append(calls, call)
		e.propose(record{kind: kindWithdraw, name: clientID, serial: claimed, withdrawal: &withdrawal{entries: some}}, call, 0)
	}
	return calls
}

// reserveEntries returns the waiting entries at the given positions, and the session's latest claim. A connection on
// this node no longer sends them.
func (e *Engine) reserveEntries(clientID string, positions []uint64) (entries []entryName, claimed uint64, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	s := e.state.Load().sessions[clientID]
	if s == nil {
		return nil, 0, nil
	}
	for serial, x := range s.waiting {
		if !store.HasPosition(positions, x.message.serial) {
			continue
		}
		switch {
		case s.handle != nil:
			put(&s.handle.leaving, serial, true)
		case s.node != nil:
			return nil, 0, store.ErrConnected
		}
		entries = append(entries, entryName{serial, x.message.serial})
	}
	return entries, s.claimed, nil
}
