package monitor

import (
	"container/heap"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/budget"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/remote"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
)

// Monitor runs probes on a schedule. Create it with New and start it with Run.
type Monitor struct {
	clock     *clock.Clock
	began     time.Time
	store     *series.Store
	log       *slog.Logger
	failures  failures
	listeners []func([]probe.Result)
	results   chan probe.Result
	wake      chan struct{} // the schedule has changed
	full      chan struct{} // the history should write a checkpoint

	reporting     sync.Mutex // ensures that listeners are not called concurrently
	savingDevices sync.Mutex // ensures that an older state does not replace a newer one

	mu      sync.Mutex // guards the fields below
	c       *Config
	running int
	jobs    map[string]*job          // by probe name; SetConfig replaces the map
	queue   queue                    // probes with a next run
	places  map[series.Series]*Place // latest results from agents
	tallies tallies
	retired map[string]time.Time // when a name was freed for a new probe
}

// job is a scheduled probe.
type job struct {
	*entry
	due  time.Time // next run, zero if there is none
	runs uint64
	busy bool // a run is in progress
	// early is set until a first run that does not wait for the schedule. A rule has one, because only a run connects.
	// So has a rare probe that has just been stored.
	early bool
	// overdue contains the scheduled times that passed during the current run.
	overdue []time.Time
	here    Place // state at this location; Last is nil before the first run

	appendable bool        // the job has written its file of devices, so its end is intact; guarded by savingDevices
	isUnsaved  atomic.Bool // the last write of that file has failed
}

// advance moves due to the next run. The run after an early one leaves that one time to finish.
func (j *job) advance(now time.Time) {
	if j.early {
		j.early = false
		j.due = now.Add(j.Interval / 2)
	}
	j.due = j.schedule.next(j.due)
}

// New creates a monitor that writes its results to store, which the caller must close. The listeners are called one at
// a time with new results, after the results have been stored. A listener must not block, because that delays storing.
func New(c *Config, store *series.Store, log *slog.Logger, listeners ...func([]probe.Result)) *Monitor {
	m := &Monitor{
		clock:     clock.New(),
		began:     time.Now(),
		store:     store,
		log:       log,
		listeners: listeners,
		results:   make(chan probe.Result, 1024),
		wake:      make(chan struct{}, 1),
		full:      make(chan struct{}, 1),
		jobs:      map[string]*job{},
		places:    map[series.Series]*Place{},
		retired:   map[string]time.Time{},
		tallies:   tallies{all: map[series.Series]*Tally{}},
	}
	m.SetConfig(c)
	m.recall()
	return m
}

// SetConfig replaces the configuration. Unchanged probes continue, and runs in progress finish.
func (m *Monitor) SetConfig(c *Config) {
	m.recallDevices(c)
	defer m.dropRemovedRules(m.allJobs()) // after mu is unlocked
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	old := m.jobs
	isRunning := m.c != nil
	m.c = c
	m.jobs = map[string]*job{}
	for _, e := range c.probes {
		j := old[e.Name]
		unchanged := j != nil && j.text == e.text
		if unchanged && j.due.IsZero() != e.runsAt(c.Location) { // j is scheduled exactly if e runs here
			m.jobs[e.Name] = j
			if j.entry != e { // it is the same if only stored probes have changed
				e.ready.Close()
			}
			continue
		}
		j = &job{entry: e}
		if e.together {
			e.schedule.shift = time.Duration(m.began.Add(time.Second).UnixNano()).Truncate(time.Microsecond) % e.Interval
		}
		if e.runsAt(c.Location) {
			j.due = e.schedule.next(now)
		}
		if e.runsAt(c.Location) && (e.IsRule() || (isRunning && e.isStored && e.Interval > time.Minute)) {
			j.early = true
			j.due = now.UTC().Round(0)
		}
		if before := old[e.Name]; before != nil {
			j.runs = before.runs
			j.here = before.here
			if e.tracker != nil && before.tracker != nil {
				e.tracker.TakeDevices(before.tracker)
			}
			j.isUnsaved.Store(e.tracker != nil && before.isUnsaved.Load())
		}
		m.jobs[e.Name] = j
	}
	m.queue = m.queue[:0]
	for _, j := range m.jobs {
		if j.tracker != nil {
			j.tracker.SetMaintenance(c.windowsOf(j.Name).within)
		}
		if !j.due.IsZero() {
			m.queue = append(m.queue, j)
		}
	}
	heap.Init(&m.queue)
	m.tallies.set(m.jobs, c.Location)
	for name, j := range old {
		if m.jobs[name] != j && !j.busy { // otherwise it continues, or its run closes it
			j.ready.Close()
		}
	}
	background.Wake(m.wake)
}

// config returns the current configuration.
func (m *Monitor) config() *Config {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.c
}

// allJobs returns the current jobs by name. Without holding mu, the caller may read only the entry field of a job.
func (m *Monitor) allJobs() map[string]*job {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.jobs
}

// Intervals for maintaining the history, and the maximum amount of data in its write-ahead log.
const (
	checkpointEvery = 5 * time.Minute
	sweepEvery      = time.Hour
	writeEvery      = time.Second // events
	writeAgain      = time.Minute // events, after an error
	maxPending      = 32 << 20
	// minPending is the least amount of logged data for a periodic checkpoint; a smaller log waits for the next sweep.
	// A checkpoint rewrites many pages, which wears out an SD card.
	minPending = 256 << 10
)

// Run runs probes until ctx ends. It then waits for runs in progress and stores their results.
func (m *Monitor) Run(ctx context.Context) error {
	var runs sync.WaitGroup
	stop := background.Start(context.WithoutCancel(ctx), func(context.Context) { m.collect() }, m.tend, m.tendDevices)
	timer := time.NewTimer(0)
	tick := time.After(clock.Aligned(time.Second))
	defer timer.Stop()
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-m.wake:
		case <-timer.C:
		case <-tick:
			tick = time.After(clock.Aligned(time.Second))
			if x := m.clock.Check(); x == (clock.Change{}) {
				continue
			}
			m.reschedule()
		}
		timer.Reset(time.Until(m.start(ctx, &runs)))
	}
	runs.Wait()
	close(m.results)
	stop()
	for _, j := range m.allJobs() {
		j.ready.Close()
	}
	if err := m.store.Checkpoint(); err != nil {
		return fmt.Errorf("close the monitor: %w", err)
	}
	return nil
}

// reschedule computes all schedules again after the clock was changed or the machine was suspended. Skipped time
// does not count as missed runs.
func (m *Monitor) reschedule() {
	now := time.Now()
	m.log.Info("the system clock has jumped: probes are rescheduled")
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, j := range m.queue {
		j.due = j.schedule.next(now)
	}
	heap.Init(&m.queue)
}

// start starts all runs that are due and returns the time of the next one.
func (m *Monitor) start(ctx context.Context, runs *sync.WaitGroup) (next time.Time) {
	now := time.Now()
	next = now.Add(time.Hour)
	var missed []probe.Result
	m.mu.Lock()
	for len(m.queue) > 0 {
		j := m.queue[0]
		if j.due.After(now) {
			next = j.due
			break
		}
		for n := 0; !j.due.IsZero() && !j.due.After(now); n++ {
			due := j.due
			j.advance(now)
			nextIsDueToo := !j.due.IsZero() && !j.due.After(now)
			switch {
			case ctx.Err() != nil:
			case n == maxMissed: // for example after a suspension of the machine
				m.log.Warn("too many overdue runs, skipping them", "probe", j.Name, "since", due)
				j.due = j.schedule.next(now)
			case j.busy && len(j.overdue) < maxMissed:
				j.overdue = append(j.overdue, due)
			case nextIsDueToo, j.busy, m.running >= m.c.MaxRunning:
				missed = append(missed, m.missed(j, due))
			default:
				j.runs++
				j.busy = true
				m.running++
				o := probe.Occasion{Run: j.runs, Scheduled: due, Location: m.c.Location, Packets: true}
				runs.Go(func() { m.run(ctx, j, o) })
			}
		}
		if j.due.IsZero() {
			heap.Pop(&m.queue)
		} else {
			heap.Fix(&m.queue, 0)
		}
	}
	m.mu.Unlock()
	for _, r := range missed {
		m.results <- r
	}
	return next
}

// maxMissed limits how many missed runs are recorded at a time for one probe.
const maxMissed = 1000

// missed returns the result of a run that did not start. mu is held.
func (m *Monitor) missed(j *job, due time.Time) probe.Result {
	return probe.Result{Probe: j.Name, Kind: j.ready.Kind, Location: m.c.Location, Scheduled: due, Start: due, Missed: true}
}

// run runs a probe once.
func (m *Monitor) run(ctx context.Context, j *job, o probe.Occasion) {
	r := j.entry.run(ctx, o)
	m.saveDeviceChanges(j)
	m.mu.Lock()
	m.running--
	j.busy = false
	behind := m.overdueResults(j, &r)
	gone := m.jobs[j.Name] != j
	if r.Class != probe.OK && ctx.Err() != nil {
		m.mu.Unlock()
		return // interrupted by the end of the monitor
	}
	if j.tracker != nil {
		j.tracker.Acknowledge(&r)
	}
	if m.c.Maintained(j.Name, o.Scheduled) {
		r.Excluded = series.Maintenance
	}
	m.setLast(&j.here, &r)
	if r.Class == probe.OK {
		r.Packets = j.here.Last.Packets
	}
	m.mu.Unlock()
	if gone {
		j.ready.Close()
	}
	m.results <- r
	for _, r := range behind {
		m.results <- r
	}
}

// overdueResults creates results for the runs that could not start because an earlier run was still in progress. r is
// the result of that earlier run. If r succeeded, the skipped runs count as missed. If r failed, they count as failures
// of the same class, because a server that hangs is as bad as a server that is down. mu is held.
func (m *Monitor) overdueResults(j *job, r *probe.Result) (all []probe.Result) {
	for _, due := range j.overdue {
		x := m.missed(j, due)
		if r.Class != probe.OK {
			j.runs++
			x.Missed = false
			x.Run = j.runs
			x.Target = r.Target
			x.Class = r.Class
			x.Phase = r.Phase
			x.Hint = r.Hint
			x.Message = r.Message + " (this run was waiting for the one of " + r.Scheduled.UTC().Format("15:04:05") + ")"
		}
		if m.c.Maintained(j.Name, due) {
			x.Excluded = series.Maintenance
		}
		all = append(all, x)
	}
	j.overdue = nil
	return all
}

// tend maintains the history until ctx ends: it writes events and checkpoints, and removes old data.
func (m *Monitor) tend(ctx context.Context) {
	fold := time.Tick(checkpointEvery)
	sweep := time.Tick(sweepEvery)
	write := time.NewTicker(writeEvery)
	defer write.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.full:
			m.logFailure("write a checkpoint of", m.store.Checkpoint())
		case <-fold:
			if m.store.Pending() >= minPending {
				m.logFailure("write a checkpoint of", m.store.Checkpoint())
			}
		case <-write.C:
			err := m.store.WriteEvents()
			m.logFailure("write events to", err)
			pause := writeEvery
			if err != nil {
				pause = writeAgain
			}
			write.Reset(clock.Aligned(pause))
		case now := <-sweep:
			m.logFailure("write a checkpoint of", m.store.Checkpoint())
			m.logFailure("sweep", m.store.Sweep(now))
		}
	}
}

// collect stores results in batches and reports them to listeners.
func (m *Monitor) collect() {
	for r := range m.results {
		all := []probe.Result{r}
		for range len(m.results) {
			all = append(all, <-m.results)
		}
		all = m.withoutRetired(all)
		m.logFailure("append to", m.store.Append(all))
		m.report(all, true)
	}
}

// Take stores results from agents and reports them to the listeners. If Take returns nil, the results are on disk.
func (m *Monitor) Take(rs []probe.Result) error {
	if err := m.store.Append(rs); err != nil {
		return err
	}
	if err := m.store.Sync(); err != nil {
		return err
	}
	m.mu.Lock()
	for i := range rs {
		r := &rs[i]
		at := series.Series{Probe: r.Probe, Location: r.Location}
		p := m.places[at]
		if p == nil {
			if m.jobs[r.Probe] == nil {
				continue // only stored
			}
			p = &Place{Location: r.Location}
			m.places[at] = p
		}
		if !r.Missed && (p.Last == nil || !r.Scheduled.Before(p.Last.Scheduled)) {
			m.setLast(p, r)
		}
	}
	m.mu.Unlock()
	m.report(rs, false)
	return nil
}

// report counts stored results and passes them to the listeners. The parameter here is true for this monitor's own
// results, and false for an agent's.
func (m *Monitor) report(all []probe.Result, here bool) {
	m.mu.Lock()
	m.tallies.add(all, m.jobs, here)
	m.mu.Unlock()
	if int64(m.store.Pending()) > budget.OfProgram().Share(maxPending) {
		background.Wake(m.full)
	}
	m.reporting.Lock()
	defer m.reporting.Unlock()
	for _, f := range m.listeners {
		f(all)
	}
}

// ErrNoProbe is returned for an unknown probe.
var ErrNoProbe = remote.ErrUnknownProbe

// Now runs a probe immediately, in addition to its schedule. The result is not stored.
func (m *Monitor) Now(ctx context.Context, name string) (probe.Result, error) {
	j := m.allJobs()[name]
	if j == nil {
		return probe.Result{}, ErrNoProbe
	}
	return j.entry.run(ctx, probe.Occasion{Location: m.Location(), Packets: true}), nil
}
