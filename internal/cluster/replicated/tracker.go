package replicated

import (
	"cmp"
	"context"
	"math"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/ownclient"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// Ledger implements store.Tracker.
func (e *Engine) Ledger() *outcome.Ledger { return e.state.Load().ledger }

// CanTrack implements store.Tracker.
func (e *Engine) CanTrack() bool { return e.writes(format15) }

// checkTracked returns an error if a tracked message must be refused. Its rows need room, whatever its QoS.
func (e *Engine) checkTracked() error {
	if !e.CanTrack() {
		return store.ErrCannotTrack
	}
	if why := e.room.refusal.Load(); why != nil {
		return *why
	}
	return nil
}

// SyncLedger implements store.Tracker. It does not wait for the pace at which idle nodes continue a broadcast.
func (e *Engine) SyncLedger(ctx context.Context) error {
	if err := e.callInTime(ctx, record{kind: kindRelayed}); err != nil { // it changes nothing
		return err
	}
	e.mu.Lock()
	upTo := e.state.Load().serial
	e.mu.Unlock()
	for e.owesRows(upTo) {
		if err := e.callInTime(ctx, record{kind: kindHurry}); err != nil {
			return err
		}
	}
	return nil
}

func (e *Engine) owesRows(upTo uint64) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.state.Load().owesRows(upTo)
}

// callInTime is like call, but waits for at most callTime.
func (e *Engine) callInTime(ctx context.Context, r record) error {
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	return e.call(ctx, r)
}

// PublishesOutcomes implements store.Tracker.
func (e *Engine) PublishesOutcomes() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.Available() == nil && e.state.Load().publishesOutcomes()
}

func (st *state) publishesOutcomes() bool { return st.tracksMessages() && st.decidesWills() }

// noteOutcomes decides whether the broker has to hear of outcomes after a block: if this node publishes them, and
// either they or that task are new. The caller holds mu.
func (e *Engine) noteOutcomes(st *state) {
	publishes := st.publishesOutcomes() && e.joined.Load()
	st.effects.outcomes = publishes && (st.effects.outcomes || !e.publishesOutcomes)
	e.publishesOutcomes = publishes
}

// AddDirect implements store.Tracker.
func (e *Engine) AddDirect(id outcome.ID, clientID string) {
	e.proposeDirect(record{kind: kindAddDirect}, outcome.Key{ID: id, Client: clientID})
}

// SettleDirect implements store.Tracker.
func (e *Engine) SettleDirect(id outcome.ID, clientID string, f outcome.Fate) {
	e.proposeDirect(record{kind: kindSettleDirect, fate: f}, outcome.Key{ID: id, Client: clientID})
}

// proposeDirect writes a record about a direct delivery, unless that can have no row. A retained message may outlive
// its head.
func (e *Engine) proposeDirect(r record, row outcome.Key) {
	mayHaveRow := !ownclient.Is(row.Client) || (strings.HasPrefix(row.Client, store.ForwardPrefix) && row.Client != store.ForwardPrefix)
	if mayHaveRow && e.Ledger().Knows(row.ID) {
		r.row = &row
		e.propose(r, nil, 0)
	}
}

// settleOvertaken records the fate of a tracked message that this node does not deliver, because a later message of its
// topic has overtaken it.
func (e *Engine) settleOvertaken(id outcome.ID) {
	for _, row := range e.Ledger().OpenRows(id) {
		if s, _ := e.Session(row.Client); s.Node != e.net.Name() {
			continue
		}
		for _, c := range row.Copies {
			if c.IsDirect() {
				e.SettleDirect(id, row.Client, outcome.Drop(event.DropOverload, false))
			}
		}
	}
}

// MarkPublished implements store.Tracker.
func (e *Engine) MarkPublished(ctx context.Context, keys []outcome.Key) error {
	return e.callWithRows(ctx, kindMarkPublished, outcome.Garbage{Rows: keys})
}

// Prune implements store.Tracker. It first completes the pending broadcasts, whose rows the state would spare.
func (e *Engine) Prune(ctx context.Context, g outcome.Garbage) error {
	if e.owesRows(math.MaxUint64) {
		if err := e.SyncLedger(ctx); err != nil {
			return err
		}
	}
	return e.callWithRows(ctx, kindPrune, g)
}

func (e *Engine) callWithRows(ctx context.Context, k kind, rows outcome.Garbage) error {
	switch {
	case rows.IsEmpty():
		return nil
	case !e.CanTrack():
		return store.ErrCannotTrack
	}
	return e.callInTime(ctx, record{kind: k, rows: &rows})
}

// Unretain implements store.Withdrawer.
func (e *Engine) Unretain(ctx context.Context, messages []*packet.Publish) (deleted int, err error) {
	if len(messages) == 0 {
		return 0, nil
	}
	if err := cmp.Or(e.requireFormat(ctx, format15), e.Available()); err != nil {
		return 0, err
	}
	results := make(chan error, len(messages))
	done := completion(func(err error) { results <- err })
	proposed := 0
	for _, p := range messages {
		if serial, retained := e.serialOfRetained(p); retained {
			proposed++
			e.propose(record{kind: kindUnretain, name: string(p.Topic()), serial: serial}, done, 0)
		}
	}
	for range proposed {
		switch err := e.awaitInTime(ctx, results); err {
		case nil:
			deleted++
		case store.ErrGone:
		default:
			return deleted, err
		}
	}
	return deleted, nil
}

// awaitInTime is like await, but waits for at most callTime.
func (e *Engine) awaitInTime(ctx context.Context, result <-chan error) error {
	select {
	case err := <-result: // this saves a timer
		return err
	default:
	}
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	return e.await(ctx, result)
}

// serialOfRetained returns the serial of p, if that is still the retained message of its topic. It compares where the
// packets are stored, because correctTimes replaces the rest of a packet.Publish.
func (e *Engine) serialOfRetained(p *packet.Publish) (serial uint64, retained bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	m := e.state.Load().retained[string(p.Topic())]
	if m == nil || &m.publish.Bytes()[0] != &p.Bytes()[0] {
		return 0, false
	}
	return m.serial, true
}

// unretainIfCurrent applies a record of kindUnretain.
func (st *state) unretainIfCurrent(name string, serial uint64) error {
	if m := st.retained[name]; m == nil || m.serial != serial {
		return store.ErrGone
	}
	st.removeRetained(name)
	return nil
}

// fateToRecord returns f if a row waits for the entry with this serial. Otherwise it returns zero, which keeps the
// record as short as in older formats.
func (h *handle) fateToRecord(serial uint64, f outcome.Fate) outcome.Fate {
	if f.State == outcome.Acknowledged || !h.hasTracked.Load() {
		return outcome.Fate{}
	}
	h.e.mu.Lock()
	defer h.e.mu.Unlock()
	e, _ := h.session.entryOf(serial)
	if !h.state.isTracked(e.message) || !h.state.ledger.Has(h.session.copyOf(e.message)) {
		return outcome.Fate{}
	}
	return f
}
