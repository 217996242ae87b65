package broker

import (
	"context"
	"encoding/json"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// One goroutine publishes the outcomes that the store has made durable, marks them as published, and prunes the ledger.
// A crash between two of these steps repeats outcomes, but loses none.

// outcomeState is the broker's own state for outcomes.
type outcomeState struct {
	ready       chan struct{} // wakes runOutcomes; buffered, for one wake-up
	lastWarning atomic.Int64  // see trackByRule
}

// outcomeLimits returns the limits of the ledger.
func (o *Options) outcomeLimits() outcome.Limits {
	l := privileged.OptionsOf(o).Outcomes.WithDefaults()
	l.MaxSize = o.fit(l.MaxSize, outcome.DefaultMaxSize)
	return l
}

func (p forProgram) Outcomes(ctx context.Context) (*outcome.Ledger, error) {
	err := p.b.whileOpen(ctx, p.b.store.SyncLedger)
	return p.b.store.Ledger(), err
}

func (p forProgram) CrowdingClients() []string {
	return p.b.store.Ledger().Crowding(p.b.options().outcomeLimits().MaxSize)
}

func (b *Broker) wakeOutcomes() { wake(b.outcomes.ready) }

// runOutcomes publishes and prunes outcomes until ctx is done.
func (b *Broker) runOutcomes(ctx context.Context) {
	tick := time.NewTimer(0) // for retries, for the age limit, and for a node that takes over
	defer tick.Stop()
	failed := false
	for {
		select {
		case <-ctx.Done():
			return
		case <-b.outcomes.ready:
		case <-tick.C:
			tick.Reset(clock.Aligned(time.Second))
		}
		err := b.tendOutcomes(ctx)
		if err != nil && !failed && ctx.Err() == nil && !b.isClosed() {
			b.log.Warn("outcomes wait, because they cannot be published now", "err", err)
		}
		failed = err != nil
	}
}

// tendOutcomes publishes all outcomes that are ready, and keeps the ledger within its limits.
func (b *Broker) tendOutcomes(ctx context.Context) error {
	for ctx.Err() == nil && b.store.Ledger().Usage().Messages > 0 {
		if err := b.withdrawReplaced(ctx); err != nil || !b.store.PublishesOutcomes() {
			return err
		}
		if err := b.pruneOutcomes(ctx); err != nil {
			return err
		}
		keys, outcomes := b.store.Ledger().Unpublished()
		if len(keys) == 0 || b.store.Stats().State != store.Healthy { // the store has logged why
			return nil
		}
		if err := b.publishOutcomes(ctx, outcomes); err != nil {
			return err
		}
		if err := b.store.MarkPublished(ctx, keys); err != nil {
			return err
		}
	}
	return nil
}

// publishOutcomes publishes outcomes, and waits until the store has them.
func (b *Broker) publishOutcomes(ctx context.Context, outcomes []outcome.Outcome) error {
	all := make([]*packet.Publish, len(outcomes))
	for i, o := range outcomes {
		payload, err := json.Marshal(o)
		if err != nil {
			return err
		}
		all[i], err = b.encodeWithRule(nil, &Message{Topic: outcome.Prefix + o.Topic, Payload: payload, QoS: packet.AtLeastOnce})
		if err != nil {
			return err
		}
	}
	return b.publishAndWait(ctx, store.Inbound{Outcome: true}, all...)
}

// pruneOutcomes removes the rows that are too old. If the ledger is too large, it frees an eighth of the limit, so that
// it need not prune for each new message.
func (b *Broker) pruneOutcomes(ctx context.Context) error {
	limits := b.options().outcomeLimits()
	size := limits.MaxSize
	if b.store.Ledger().Usage().Bytes > size {
		size -= size / 8
	}
	before := b.wall(b.now()).Add(-limits.Keep).Truncate(time.Minute).UnixMilli()
	for ctx.Err() == nil {
		garbage := b.store.Ledger().Garbage(before, size)
		if garbage.IsEmpty() {
			break
		}
		if err := b.store.Prune(ctx, garbage); err != nil {
			return err
		}
	}
	return nil
}
