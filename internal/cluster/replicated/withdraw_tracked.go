package replicated

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// A tracked message is withdrawn from all its recipients with the records of withdraw.go, many sessions at a time. The
// node that was asked handles the absent clients, and passes each connected client on to its node. Clients connect and
// messages move meanwhile, so it tries again with the rows whose copies were not found.

const (
	// withdrawKind is the network message kind that asks a node to withdraw copies from its clients.
	withdrawKind = "withdraw"
	// copiesAtOnce is about how many copies a node withdraws before it waits for the log.
	copiesAtOnce = 8 << 10
)

// verdict says what a withdrawal has done with a copy. Of two verdicts on the same copy, the greater one counts.
type verdict uint8

const (
	notFound verdict = iota
	withdrawn
	withdrawnUncertain // it may have been sent before a crash
	underway
)

// sessionCopies are the copies to withdraw from one session.
type sessionCopies struct {
	clientID  string
	session   uint64    // its number
	positions []uint64  // in ascending order
	verdicts  []verdict // for each position
}

// withdrawRequest asks a node to withdraw copies. The answer is the same, with the verdicts filled in.
type withdrawRequest struct {
	dryRun   bool
	sessions []*sessionCopies
}

func (c *codec) withdrawRequest(r *withdrawRequest) {
	c.flag(&r.dryRun)
	list(c, &r.sessions, func(c *codec, p **sessionCopies) {
		x := pointee(c, p)
		c.text(&x.clientID)
		number(c, &x.session)
		list(c, &x.positions, number)
		list(c, &x.verdicts, number)
		if len(x.verdicts) != len(x.positions) {
			c.fail(store.ErrDamaged)
		}
	})
}

// verdictOn returns the place of the verdict on a position, or nil if that is not to be withdrawn.
func (x *sessionCopies) verdictOn(position uint64) *verdict {
	if i, found := slices.BinarySearch(x.positions, position); found {
		return &x.verdicts[i]
	}
	return nil
}

// WithdrawTracked implements store.Tracker.
func (e *Engine) WithdrawTracked(ctx context.Context, ids []outcome.ID, dryRun bool) (total outcome.Withdrawal, err error) {
	if err := e.SyncLedger(ctx); err != nil {
		return total, err
	}
	counted := map[outcome.Key]bool{}
	for progress := e.now(); ; {
		rows := e.storedRows(ids, counted)
		bySession := groupBySession(rows)
		failure := e.withdrawEverywhere(ctx, bySession, dryRun)
		missed := false
		for _, row := range rows {
			if countRow(&total, row, bySession) {
				counted[row.Key] = true
				progress = e.now()
			} else {
				missed = true
			}
		}
		if !missed {
			return total, nil
		}
		if e.now()-progress > 2*lease { // by then, the clients of a failed node count as absent
			return total, fmt.Errorf("withdraw the remaining messages: %w", cmp.Or(failure, context.DeadlineExceeded))
		}
		if err := cmp.Or(clock.Sleep(ctx, tick), e.Available()); err != nil {
			return total, err
		}
	}
}

// storedRows returns the rows of some messages that wait for stored copies, with only those copies.
func (e *Engine) storedRows(ids []outcome.ID, except map[outcome.Key]bool) (rows []outcome.OpenRow) {
	for _, id := range ids {
		for _, row := range e.Ledger().OpenRows(id) {
			row.Copies = slices.DeleteFunc(row.Copies, outcome.Copy.IsDirect)
			if len(row.Copies) > 0 && !except[row.Key] {
				rows = append(rows, row)
			}
		}
	}
	return rows
}

func groupBySession(rows []outcome.OpenRow) map[uint64]*sessionCopies {
	all := map[uint64]*sessionCopies{}
	for _, row := range rows {
		for _, c := range row.Copies {
			x := all[c.Session]
			if x == nil {
				x = &sessionCopies{clientID: row.Client, session: c.Session}
				all[c.Session] = x
			}
			x.positions = append(x.positions, c.Position)
		}
	}
	for _, x := range all {
		slices.Sort(x.positions)
		x.positions = slices.Compact(x.positions)
		x.verdicts = make([]verdict, len(x.positions))
	}
	return all
}

// countRow adds a row to the total, and returns true, unless one of its copies was not found.
func countRow(total *outcome.Withdrawal, row outcome.OpenRow, bySession map[uint64]*sessionCopies) bool {
	verdictOn := func(c outcome.Copy) verdict { return *bySession[c.Session].verdictOn(c.Position) }
	if slices.ContainsFunc(row.Copies, func(c outcome.Copy) bool { return verdictOn(c) == notFound }) {
		return false
	}
	total.CountRow(row, func(c outcome.Copy) (ok, possiblySent bool) {
		return verdictOn(c) != underway, verdictOn(c) == withdrawnUncertain
	})
	return true
}

// withdrawEverywhere has each session handled by the node that can do so. It goes on with the other nodes if one fails,
// and returns the last error.
func (e *Engine) withdrawEverywhere(ctx context.Context, all map[uint64]*sessionCopies, dryRun bool) (failure error) {
	byNode := map[string][]*sessionCopies{}
	for _, number := range sortedKeys(all) {
		node := e.nodeFor(all[number].clientID)
		byNode[node] = append(byNode[node], all[number])
	}
	for node, sessions := range byNode {
		for len(sessions) > 0 {
			r := withdrawRequest{dryRun: dryRun, sessions: nextBatch(sessions)}
			sessions = sessions[len(r.sessions):]
			if err := e.withdrawOn(ctx, node, r); err != nil {
				failure = err
				break
			}
		}
	}
	return failure
}

// nodeFor returns the node of a connected client, and otherwise this node.
func (e *Engine) nodeFor(clientID string) string {
	e.mu.Lock()
	defer e.mu.Unlock()
	if s := e.state.Load().sessions[clientID]; s != nil && s.node != nil {
		return s.node.name
	}
	return e.net.Name()
}

// nextBatch returns the first sessions, which together have about copiesAtOnce copies. Long names count, too.
func nextBatch(sessions []*sessionCopies) []*sessionCopies {
	size := 0
	for i, x := range sessions {
		size += len(x.positions) + len(x.clientID)/64
		if size >= copiesAtOnce {
			return sessions[:i+1]
		}
	}
	return sessions
}

// withdrawOn has a node carry out a request, and fills in the verdicts.
func (e *Engine) withdrawOn(ctx context.Context, node string, r withdrawRequest) error {
	if node == e.net.Name() {
		return e.withdrawHere(ctx, r)
	}
	if !slices.Contains(e.net.Peers(), node) {
		return fmt.Errorf("node %s cannot be reached", node)
	}
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	var request codec
	request.withdrawRequest(&r)
	encoded, err := e.net.Request(ctx, node, withdrawKind, request.b)
	if err != nil {
		return fmt.Errorf("ask node %s: %w", node, err)
	}
	var answer withdrawRequest
	c := reader(encoded)
	c.withdrawRequest(&answer)
	if c.finish() != nil || len(answer.sessions) != len(r.sessions) {
		return fmt.Errorf("read the answer of node %s: %w", node, store.ErrDamaged)
	}
	for i, x := range r.sessions {
		copy(x.verdicts, answer.sessions[i].verdicts)
	}
	return nil
}

func (e *Engine) serveWithdraw(request []byte) ([]byte, error) {
	var r withdrawRequest
	c := reader(request)
	c.withdrawRequest(&r)
	if err := cmp.Or(c.finish(), e.Available()); err != nil {
		return nil, err
	}
	err := e.withdrawHere(e.life, r)
	var answer codec
	answer.withdrawRequest(&r)
	return answer.b, err
}

// withdrawHere carries out a request for the clients that are absent or connected to this node.
func (e *Engine) withdrawHere(ctx context.Context, r withdrawRequest) error {
	var calls []*pendingWithdrawal
	var owners []*sessionCopies // of the calls
	var err error
	for _, x := range r.sessions {
		entries, claimed := e.findCopies(x, r.dryRun)
		for _, call := range e.proposeWithdrawal(x.clientID, claimed, entries) {
			calls = append(calls, call)
			owners = append(owners, x)
		}
	}
	for i, call := range calls {
		if err == nil {
			err = e.awaitInTime(ctx, call.result)
		}
		if err == nil && len(call.dropped) == len(call.entries) {
			continue
		}
		for _, entry := range call.entries {
			wasDropped := func(w store.Waiting) bool { return w.Position == entry.message }
			if err != nil || !slices.ContainsFunc(call.dropped, wasDropped) {
				*owners[i].verdictOn(entry.message) = notFound
			}
		}
	}
	return err
}

// findCopies gives the verdicts that hold if the withdrawal succeeds. Unless this is a dry run, it returns the entries
// to withdraw with the session's latest claim, and a connection on this node no longer sends them.
func (e *Engine) findCopies(x *sessionCopies, dryRun bool) (entries []entryName, claimed uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	s := e.state.Load().sessions[x.clientID]
	if s == nil || s.number != x.session || (s.node != nil && s.handle == nil) {
		return nil, 0
	}
	for _, entry := range s.unacknowledged {
		if v := x.verdictOn(entry.message.serial); v != nil {
			*v = underway
		}
	}
	for serial, entry := range s.waiting {
		v := x.verdictOn(entry.message.serial)
		if v == nil {
			continue
		}
		*v = max(*v, withdrawn)
		if s.mayHaveSent(serial, entry) {
			*v = max(*v, withdrawnUncertain)
		}
		if dryRun {
			continue
		}
		if s.handle != nil {
			put(&s.handle.leaving, serial, true)
		}
		entries = append(entries, entryName{serial, entry.message.serial})
	}
	return entries, s.claimed
}
