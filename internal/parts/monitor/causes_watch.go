package monitor

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

const (
	lossKind      = "loss" // of the probes
	causesKey     = "losses/causes"
	retainedPlace = "retained messages" // no forward can have this name
	outcomesPlace = "tracked outcomes"  // nor this one
)

// causeWatch keeps the causeReports in one record of the catalog, as lossWatch does for sessions.
type causeWatch struct {
	node   string // empty outside a cluster
	record reportRecord

	mu         sync.Mutex // guards the fields below
	all        causeReports
	stored     causeReports
	version    uint64 // of stored
	unretained map[broker.DropReason]time.Time
}

func newCauseWatch(node string, log *slog.Logger) *causeWatch {
	return &causeWatch{node: node, record: reportRecord{key: causesKey, log: log}, unretained: map[broker.DropReason]time.Time{}}
}

// follow loads the reports from the catalog, and keeps them up to date.
func (w *causeWatch) follow(catalog store.Catalog) error {
	w.record.catalog = catalog
	return catalog.Follow(causesKey, func(records []store.Record) {
		w.mu.Lock()
		defer w.mu.Unlock()
		for _, r := range records {
			w.stored = decodeRecord[causeReports](r, w.record.log)
			w.all = w.stored
			w.version = r.Version
		}
	})
}

func (w *causeWatch) current() causeReports {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.all
}

// probes returns the loss probes.
func (w *causeWatch) probes() (probes []monitor.OwnProbe) {
	for _, place := range w.current().places() {
		probes = append(probes, monitor.OwnProbe{Kind: lossKind, Part: place, Target: "this broker", MinRemind: lossReminder})
	}
	return probes
}

// noteUnretained records that a message was not retained.
func (w *causeWatch) noteUnretained(why broker.DropReason) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.unretained[why] = time.Now()
}

// retainedLosses describes the retained messages like a forward.
func (w *causeWatch) retainedLosses(isNearlyFull bool) forward.Losses {
	w.mu.Lock()
	defer w.mu.Unlock()
	loss := func(why broker.DropReason, isOver bool, because, hint string) forward.Loss {
		cause := fault.Fault{What: "messages are not retained, because " + because, Hint: hint}
		return forward.Loss{Reason: why.String(), At: w.unretained[why], Cause: cause, Over: isOver}
	}
	return forward.Losses{Forward: retainedPlace, All: []forward.Loss{
		loss(broker.DropRetainFull, !isNearlyFull, "the retained messages are at their limit",
			"remove retained messages, or raise limits.memory or the limits in section retain"),
		loss(broker.DropTooLarge, true, "they are too large to store", "the broker's log names a topic; raise limits.memory"),
		loss(broker.DropDiskFull, true, "the disk is full", "free some space on the disk of the data directory"),
	}}
}

// outcomeLosses describes the ledger like a forward. crowding has the clients whose messages are not tracked.
func outcomeLosses(crowding []string) forward.Losses {
	loss := forward.Loss{Reason: "untracked", Over: len(crowding) == 0}
	if !loss.Over {
		loss.At = time.Now()
		loss.Cause = fault.Fault{
			What: "outcomes are not recorded for " + probe.List(crowding, probe.MaxListed, fault.Quote) +
				", because too many messages wait",
			Hint: "remove a forgotten session with `myelin ctl client remove`, or raise outcomes.max_size",
		}
	}
	return forward.Losses{Forward: outcomesPlace, All: []forward.Loss{loss}}
}

// run updates the reports from the places until ctx ends. It calls refresh whenever the probes have changed.
func (w *causeWatch) run(ctx context.Context, places func() []forward.Losses, refresh func()) {
	started := time.Now()
	var probed []string
	for range clock.Ticks(ctx.Done(), lossTick) {
		w.update(ctx, places(), started, time.Now())
		if names := w.current().places(); !slices.Equal(names, probed) {
			probed = names
			refresh()
		}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastSaveTime)
	defer cancel()
	w.update(ctx, places(), time.Now(), time.Now()) // the forwards may be gone, so it must resolve nothing
}

// update applies what the places report. The probes use the result even while it cannot be saved.
func (w *causeWatch) update(ctx context.Context, places []forward.Losses, started, now time.Time) {
	w.mu.Lock()
	next := w.all.with(places, w.node, started, now)
	w.all = next
	isSaved := slices.Equal(next, w.stored)
	version := w.version
	w.mu.Unlock()
	if !isSaved && w.record.catalog != nil {
		w.record.save(ctx, next, version)
	}
}
