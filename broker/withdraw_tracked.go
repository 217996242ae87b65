package broker

import (
	"context"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// The ledger knows where the copies of a tracked message wait, so they can be withdrawn from all queues at once.

func (p forProgram) WithdrawTracked(ctx context.Context, s outcome.Selection, dryRun bool) (w outcome.Withdrawal, err error) {
	b := p.b
	err = b.whileOpen(ctx, func(ctx context.Context) error {
		w, err = b.withdrawTracked(ctx, s, dryRun)
		return err
	})
	if !dryRun && w != (outcome.Withdrawal{}) {
		b.log.Info("tracked messages withdrawn", "count", w.Count, "underway", w.Underway, "retained", w.Retained)
	}
	return w, err
}

func (p forProgram) RetainedTracked(s outcome.Selection) (topics []string) {
	for _, m := range p.b.retainedCopies(s) {
		topics = append(topics, string(m.Topic()))
	}
	slices.Sort(topics)
	return topics
}

// withdrawTracked deletes the retained copies first. A client could otherwise get one after its queue was searched.
func (b *Broker) withdrawTracked(ctx context.Context, s outcome.Selection, dryRun bool) (w outcome.Withdrawal, err error) {
	if err := b.store.SyncLedger(ctx); err != nil {
		return w, err
	}
	var retained []*packet.Publish
	if !s.SparesRetained {
		retained = b.retainedCopies(s)
	}
	w.Retained = len(retained)
	if !dryRun && len(retained) > 0 {
		w.Retained, err = b.store.Unretain(ctx, retained)
	}
	if err != nil {
		return w, err
	}
	w.Untracked = b.store.Ledger().CountUntracked(s)
	queued, err := b.withdrawFromQueues(ctx, b.store.Ledger().Withdrawable(s), dryRun)
	w.Add(queued)
	return w, err
}

// withdrawReplaced withdraws the messages that later ones have replaced. Their topics keep their retained messages.
func (b *Broker) withdrawReplaced(ctx context.Context) error {
	latest := b.store.Ledger().TakeLatest()
	if len(latest) == 0 || !b.store.PublishesOutcomes() {
		return nil
	}
	if err := b.store.SyncLedger(ctx); err != nil {
		return err
	}
	_, err := b.withdrawFromQueues(ctx, b.store.Ledger().ReplacedBy(latest), false)
	return err
}

func (b *Broker) withdrawFromQueues(ctx context.Context, ids []outcome.ID, dryRun bool) (w outcome.Withdrawal, _ error) {
	if len(ids) == 0 {
		return w, nil
	}
	direct := b.directRows(ids)
	stored, err := b.store.WithdrawTracked(ctx, ids, dryRun)
	w.Add(stored)
	if err != nil {
		return w, err
	}
	for clientID, rows := range direct {
		w.Add(b.withdrawDirect(clientID, rows, dryRun))
	}
	return w, b.store.SyncLedger(ctx)
}

// retainedCopies returns the selected messages that are retained. They may have outlasted their outcomes, so the ledger
// only narrows the search.
func (b *Broker) retainedCopies(s outcome.Selection) (all []*packet.Publish) {
	filter := s.Filter
	isOne := s.ID != outcome.ID{}
	if isOne {
		for _, known := range b.store.Ledger().Summaries(s, outcome.ID{}, 1) {
			filter = known.Topic
		}
	}
	for cursor, more := b.store.Retained(filter), true; more; {
		more = cursor.Next(retainedNodes, func(name string, m *packet.Publish) bool {
			if store.IsTracked(m) && s.HasTopic(name) && (!isOne || store.TrackedID(m) == s.ID) {
				all = append(all, m)
			}
			return true
		})
	}
	return all
}

// directRows returns the rows that have direct copies, by client and message.
func (b *Broker) directRows(ids []outcome.ID) map[string]map[outcome.ID]outcome.OpenRow {
	byClient := map[string]map[outcome.ID]outcome.OpenRow{}
	for _, id := range ids {
		for _, r := range b.store.Ledger().OpenRows(id) {
			if !slices.ContainsFunc(r.Copies, outcome.Copy.IsDirect) {
				continue
			}
			if byClient[r.Client] == nil {
				byClient[r.Client] = map[outcome.ID]outcome.OpenRow{}
			}
			byClient[r.Client][id] = r
		}
	}
	return byClient
}

// withdrawDirect drops the direct copies that wait in the memory of a session. It counts only the rows that have no
// stored copy, because the store has counted the others.
func (b *Broker) withdrawDirect(clientID string, rows map[outcome.ID]outcome.OpenRow, dryRun bool) (w outcome.Withdrawal) {
	found := map[outcome.ID]int{}
	if s := b.registry.lookup(clientID); s != nil {
		b.withdrawQueued(s, func(x *qos.Slot) (drop bool) {
			id := store.TrackedID(x.Msg)
			_, selected := rows[id]
			found[id]++
			return selected && !dryRun
		})
	}
	for id, r := range rows {
		isStored := func(c outcome.Copy) bool { return !c.IsDirect() }
		switch {
		case slices.ContainsFunc(r.Copies, isStored):
		case found[id] == len(r.Copies):
			w.Count++
		default:
			w.Underway++
		}
	}
	return w
}
