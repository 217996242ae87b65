package monitor

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/monitor"
)

// Each broker watches the losses that it counts, and keeps the reports in one record of the catalog. They therefore
// survive a restart, and the nodes of a cluster agree on them, wherever the monitor runs.

const (
	sessionKind = "session" // of the probes
	reportsKey  = "losses/reports"

	lossTick     = 5 * time.Second
	recoveryTick = time.Minute
	saveTime     = 10 * time.Second
	lastSaveTime = time.Second
	maxPending   = 20_000
)

// sessionSource is the part of a broker that a lossWatch uses.
type sessionSource interface {
	Session(clientID string) (broker.SessionInfo, bool)
	SubscriptionsOf(clientID string, f func(broker.SubscriptionInfo) bool) error
}

// lossWatch turns lost messages into reports. Call follow if there is a catalog, pass the losses to note, and call
// run. The monitor then uses probes and check.
type lossWatch struct {
	node    string // empty outside a cluster
	record  reportRecord
	waiting waitingRecord
	changed chan struct{}

	mu      sync.Mutex // guards the fields below
	noted   map[string]broker.DropReason
	all     lossReports
	covered coverage // of all
	version uint64   // of the record

	// Only run uses these fields.
	sessions sessionSource
	pending  map[string]loss
	lastLoss map[string]time.Time // of the listed sessions, within lossHold
	saved    time.Time
}

func newLossWatch(node string, log *slog.Logger) *lossWatch {
	return &lossWatch{
		node: node, record: reportRecord{key: reportsKey, log: log}, changed: make(chan struct{}, 1),
		waiting: waitingRecord{record: reportRecord{key: waitingKey, log: log}},
		noted:   map[string]broker.DropReason{}, pending: map[string]loss{}, lastLoss: map[string]time.Time{},
	}
}

// follow loads the reports from the catalog, and keeps them up to date.
func (w *lossWatch) follow(catalog store.Catalog) error {
	if err := w.waiting.follow(catalog); err != nil {
		return err
	}
	w.record.catalog = catalog
	return catalog.Follow(reportsKey, func(records []store.Record) {
		for _, r := range records {
			w.set(decodeRecord[lossReports](r, w.record.log), r.Version)
		}
	})
}

func (w *lossWatch) set(all lossReports, version uint64) {
	covered := all.coverage()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.all = all
	w.covered = covered
	w.version = version
	background.Wake(w.changed)
}

func (w *lossWatch) current() (_ lossReports, _ coverage, version uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.all, w.covered, w.version
}

// note records that a client has lost a message.
func (w *lossWatch) note(clientID string, why broker.DropReason) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.noted[clientID] = why
}

// probes returns a probe for each report.
func (w *lossWatch) probes() (probes []monitor.OwnProbe) {
	all, _, _ := w.current()
	for _, x := range all {
		probes = append(probes, monitor.OwnProbe{Kind: sessionKind, Part: x.Name, Target: "this broker", MinRemind: lossReminder})
	}
	return probes
}

// check runs the probe of the named report.
func (w *lossWatch) check(name string) error {
	all, _, _ := w.current()
	for _, x := range all {
		if x.Name == name && x.isOpen() {
			return x.failure()
		}
	}
	return nil
}

// run opens and resolves reports until ctx ends. It calls refresh whenever the probes may have changed.
func (w *lossWatch) run(ctx context.Context, sessions sessionSource, refresh func()) {
	w.sessions = sessions
	losses := time.Tick(lossTick)
	recoveries := time.Tick(recoveryTick)
	for {
		select {
		case <-ctx.Done():
			w.openLastReport(ctx, time.Now())
			return
		case <-w.changed:
			refresh()
		case <-losses:
			w.openReport(ctx, time.Now())
		case <-recoveries:
			w.resolveReports(ctx, time.Now())
		}
	}
}

// openReport opens a report for the sessions that have begun to lose messages, as soon as the pause allows.
func (w *lossWatch) openReport(ctx context.Context, now time.Time) {
	stored, version := w.waiting.current()
	for _, x := range stored {
		if _, known := w.pending[x.ClientID]; !known {
			w.pending[x.ClientID] = x
		}
	}
	w.collectPending(now)
	if all, _, _ := w.current(); all.mayOpen(now) {
		w.reportPending(ctx, now)
	}
	w.waiting.save(ctx, w.pending, stored, version)
}

// openLastReport ignores the pause, because the broker is stopping and may not have stored all losses.
func (w *lossWatch) openLastReport(ctx context.Context, now time.Time) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastSaveTime)
	defer cancel()
	w.collectPending(now)
	w.reportPending(ctx, now)
}

// collectPending adds the noted losses to w.pending, unless a report covers them.
func (w *lossWatch) collectPending(now time.Time) {
	w.mu.Lock()
	noted := w.noted
	w.noted = map[string]broker.DropReason{}
	w.mu.Unlock()
	_, covered, _ := w.current()
	maps.DeleteFunc(w.pending, func(_ string, l loss) bool { return covered.includes(l) }) // another node has reported it
	for id, why := range noted {
		if covered.listed[id] {
			w.lastLoss[id] = now
		} else if l, ok := w.describe(id, why, now); ok && !covered.includes(l) && len(w.pending) < maxPending {
			w.pending[id] = l
		}
	}
}

// reportPending opens a report for the pending losses, if there are any.
func (w *lossWatch) reportPending(ctx context.Context, now time.Time) {
	all, covered, version := w.current()
	maps.DeleteFunc(w.pending, func(_ string, l loss) bool { return covered.includes(l) }) // another node was faster
	if len(w.pending) == 0 {
		return
	}
	if w.save(ctx, all.withNew(slices.Collect(maps.Values(w.pending)), now), version) {
		w.pending = map[string]loss{}
	}
}

// describe returns the loss of a client. It reports false unless the client's session is persistent and has a
// subscription with QoS 1 or 2, because nothing is promised to other sessions.
func (w *lossWatch) describe(clientID string, why broker.DropReason, now time.Time) (l loss, ok bool) {
	info, exists := w.sessions.Session(clientID)
	if !exists || info.Expiry == 0 {
		return l, false
	}
	_ = w.sessions.SubscriptionsOf(clientID, func(s broker.SubscriptionInfo) bool { // it fails if the session has just ended
		ok = s.Options.QoS() > 0
		return !ok
	})
	l = loss{lossySession{clientID, info.Queued}, why.String(), info.Since}
	if info.Connected {
		l.Seen = now
	}
	return l, ok
}

// resolveReports removes the sessions that have recovered or ended from their reports.
func (w *lossWatch) resolveReports(ctx context.Context, now time.Time) {
	maps.DeleteFunc(w.lastLoss, func(_ string, at time.Time) bool { return now.Sub(at) >= lossHold })
	all, _, version := w.current()
	next, removed, affectsProbe := all.without(w.isOver, now)
	if affectsProbe || (removed > 0 && now.Sub(w.saved) >= lossHold) { // a large record must not be written each minute
		w.save(ctx, next, version)
	}
}

// isOver reports whether a session has left the report that began at the given time.
func (w *lossWatch) isOver(s lossySession, began time.Time) bool {
	info, exists := w.sessions.Session(s.ClientID)
	if !exists {
		return true
	}
	if info.Connected {
		_, isLosing := w.lastLoss[s.ClientID]
		if isLosing || info.Node != w.node { // only the client's node sees its losses
			return false
		}
	}
	return s.hasRecovered(info, began)
}

// save replaces the reports, unless another node has changed them since the given version.
func (w *lossWatch) save(ctx context.Context, all lossReports, version uint64) (ok bool) {
	if w.record.catalog == nil {
		w.set(all, 0)
		return true
	}
	ok = w.record.save(ctx, all, version)
	if ok {
		w.saved = time.Now()
	}
	return ok
}

// reportRecord is a record of the catalog that holds reports as JSON. Only one goroutine may save it.
type reportRecord struct {
	key     string
	log     *slog.Logger
	catalog store.Catalog // nil: the reports are only in memory
	failing bool          // the last save has failed
}

// decodeRecord returns the content of a record. If that is damaged, it logs the error and returns the zero value.
func decodeRecord[T any](r store.Record, log *slog.Logger) (content T) {
	if err := json.Unmarshal(r.Value, &content); err != nil && len(r.Value) > 0 {
		log.Error("a stored record cannot be read", "key", r.Key, "err", err)
		return *new(T)
	}
	return content
}

// save replaces the record, unless another node has changed it since the given version.
func (r *reportRecord) save(ctx context.Context, reports any, version uint64) (ok bool) {
	ctx, cancel := context.WithTimeout(ctx, saveTime)
	defer cancel()
	value, err := json.Marshal(reports)
	if err == nil {
		edit := store.Edit{Key: r.key, Value: value, Expect: version}
		_, err = r.catalog.Change(ctx, store.Change{Edits: []store.Edit{edit}, Revokes: true})
	}
	failed := err != nil && !errors.Is(err, store.ErrStale) && !errors.Is(err, context.Canceled)
	if failed && !r.failing {
		r.log.Error("cannot record where messages are lost, so alerts may be delayed", "key", r.key, "err", err)
	}
	r.failing = failed
	return err == nil
}
