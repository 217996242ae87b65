// Package overload measures how loaded a broker is. The broker gives a Meter a Sample several times a second, and asks
// it for the Level when a client connects or publishes.
package overload

import (
	"fmt"
	"log/slog"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/transport"
)

// Level says how loaded a broker is.
type Level uint8

// The levels. Package broker documents what each means for clients.
const (
	Normal Level = iota
	Crowded
	Busy
	Shedding
)

// String returns the name that logs and $SYS use.
func (l Level) String() string { return [...]string{"ok", "crowded", "busy", "shedding"}[l] }

// Sample is one measurement.
type Sample struct {
	Lag            time.Duration // of the slowest loop
	Memory, Budget int64         // in bytes; a budget of 0 is no limit
	Backlog        int64         // the part of Memory that waits for a cluster's log
	Connects       transport.ConnectLoad
	AuthWait       time.Duration // how long clients wait for the Authenticator
}

// Meter derives the load level from samples. Update and MemoryNeeded must be called from a single goroutine. The other
// methods are safe for concurrent use.
type Meter struct {
	// IgnoreLag keeps the lag of the event loops from raising the level. Tests set it, because their machine may be
	// slow.
	IgnoreLag bool

	sustainedLag, sustainedCrowd sustained
	nextRelease                  time.Time // see MemoryNeeded

	lag, memory atomic.Int64
	level       atomic.Uint32
	why         atomic.Pointer[string]
}

// Level returns the current level.
func (m *Meter) Level() Level { return Level(m.level.Load()) }

// Reason explains why the level is not Normal.
func (m *Meter) Reason() string {
	if s := m.why.Load(); s != nil {
		return *s
	}
	return ""
}

// Last returns the lag and the memory of the last sample.
func (m *Meter) Last() (lag time.Duration, memory int64) {
	return time.Duration(m.lag.Load()), m.memory.Load()
}

// Update takes a sample, and logs a change of the level.
func (m *Meter) Update(s Sample, log *slog.Logger) {
	m.lag.Store(int64(s.Lag))
	m.memory.Store(s.Memory)
	f := figures{memory: s.Memory, budget: s.Budget, backlog: s.Backlog}
	f.lag = time.Duration(m.sustainedLag.add(int64(s.Lag)))
	if m.IgnoreLag {
		f.lag = 0
	}
	f.crowd, f.waiting = crowd(s.Connects, s.AuthWait)
	f.crowd = m.sustainedCrowd.add(f.crowd)
	was := m.Level()
	is, why := assess(was, f)
	m.why.Store(&why)
	m.level.Store(uint32(is))
	if is == was {
		return
	}
	switch is {
	case Normal:
		log.Info("load is normal again")
	case Crowded:
		log.Warn("broker is crowded: new connections are delayed", "why", why)
	case Busy:
		log.Warn("broker is busy: new connections are refused", "why", why)
	case Shedding:
		log.Warn("broker is overloaded: new connections are refused, and QoS 0 messages are dropped", "why", why)
	}
}

// releaseEvery is the shortest time between two releases of the caches while the broker stays busy.
const releaseEvery = 2 * time.Second

// MemoryNeeded returns the memory in use. If the amount is so high that clients would be refused, it releases the
// caches, collects garbage and measures again. Without a forced collection, the figure would never fall on an idle
// broker.
func (m *Meter) MemoryNeeded(inUse func() int64, budget, backlog int64, releaseCaches func()) int64 {
	memory := inUse()
	begin := time.Now()
	is, _ := assess(m.Level(), figures{memory: memory, budget: budget, backlog: backlog})
	if is < Busy || (m.Level() >= Busy && begin.Before(m.nextRelease)) {
		return memory
	}
	releaseCaches()
	debug.FreeOSMemory()
	m.nextRelease = time.Now().Add(max(releaseEvery, 20*time.Since(begin))) // a large heap takes long
	return inUse()
}

// MemoryInUse returns the heap that the last garbage collection found in use, and all memory outside the heap. Garbage
// does not count, because it is collected when memory is needed.
func MemoryInUse() int64 {
	all := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/heap/unused:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
	}
	metrics.Read(all)
	n := all[0].Value.Uint64() + all[1].Value.Uint64()
	for _, s := range all[2:] {
		n -= s.Value.Uint64()
	}
	return int64(n)
}

// samples is the number of consecutive measurements that have to show an overload, so that a brief stall of the machine
// does not count.
const samples = 12

// sustained holds the most recent samples of a value.
type sustained struct {
	last [samples]int64
	n    int
}

// add records a sample and returns the minimum of the recent samples.
func (l *sustained) add(x int64) int64 {
	l.last[l.n%samples] = x
	l.n++
	return slices.Min(l.last[:])
}

// Thresholds: the lag of the loops, memory in percent of the budget, and waiting clients in percent of the limit for
// them. A level ends well below the threshold at which it begins.
const (
	crowdedAt                  = 100
	crowdedWait                = time.Second // a wait for the Authenticator that counts as 100 %
	busyLag, sheddingLag       = time.Second, 3 * time.Second
	busyMemory, sheddingMemory = 75, 90
	recoverAt                  = 80 // percent of the threshold
)

// figures are the measurements that determine the load level.
type figures struct {
	lag            time.Duration
	memory, budget int64 // a budget of 0 is no limit
	backlog        int64 // see Sample
	crowd          int64 // in percent
	waiting        string
}

// assess returns the load level for these figures, given the last level. The backlog does not count towards Busy,
// because uploads would then lock out other clients. It counts towards Shedding, which keeps memory from running out.
func assess(was Level, f figures) (is Level, why string) {
	over := func(state Level, value, mark int64) bool {
		if was >= state {
			mark = mark * recoverAt / 100
		}
		return value >= mark
	}
	for _, x := range []struct {
		state           Level
		lag             time.Duration
		memory, percent int64
	}{{Shedding, sheddingLag, f.memory, sheddingMemory}, {Busy, busyLag, f.memory - f.backlog, busyMemory}} {
		switch {
		case f.budget > 0 && over(x.state, x.memory, f.budget/100*x.percent):
			return x.state, fmt.Sprintf("%d MiB of memory are in use, the budget is %d MiB", f.memory>>20, f.budget>>20)
		case over(x.state, int64(f.lag), int64(x.lag)):
			return x.state, fmt.Sprintf("messages wait %v for their turn", f.lag.Round(time.Millisecond))
		}
	}
	if over(Crowded, f.crowd, crowdedAt) {
		return Crowded, f.waiting
	}
	return Normal, ""
}

// crowd returns the highest utilization, in percent, among the limits on connecting clients, and a description of that
// load.
func crowd(c transport.ConnectLoad, wait time.Duration) (percent int64, why string) {
	for _, x := range []struct {
		percent int64
		why     string
	}{
		{int64(100 * c.Connecting / max(c.MaxConnecting, 1)),
			fmt.Sprintf("%d connections are waiting for their CONNACK", c.Connecting)},
		{int64(100 * c.Handshakes / max(c.MaxHandshakes, 1)),
			fmt.Sprintf("overloaded with TLS handshakes: %d clients are in theirs or waiting for it", c.Handshakes)},
		{int64(100 * wait / crowdedWait),
			fmt.Sprintf("clients wait %v for their credentials to be checked", wait.Round(time.Millisecond))},
	} {
		if x.percent > percent {
			percent = x.percent
			why = x.why
		}
	}
	return percent, why
}
