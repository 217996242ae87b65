package broker

import (
	"context"
	"fmt"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/transport"
)

// loadPeriod is how often the broker measures its load.
const loadPeriod = 250 * time.Millisecond

// Load is the broker's load level. An overloaded broker refuses new work first.
type Load uint8

// The load levels.
const (
	// Normal: everyone may connect.
	Normal Load = iota
	// Crowded: clients that connect have to wait for a TLS handshake, for their password to be checked, or for their
	// turn to send a CONNECT. None are refused yet. Otherwise ten thousand strangers who connect and send nothing could
	// keep everyone else out.
	Crowded
	// Busy: new connections are refused with reason code 0x89.
	Busy
	// Shedding: QoS 0 messages are dropped too.
	Shedding
)

// String returns the name that logs and $SYS use.
func (l Load) String() string { return [...]string{"ok", "crowded", "busy", "shedding"}[l] }

// loadSamples is the number of consecutive measurements that have to show an overload. A moment in which the machine
// does something else does not count.
const loadSamples = 12

// sustained has the last samples of a value.
type sustained struct {
	last [loadSamples]int64
	n    int
}

// add adds a sample, and returns the lowest of the last ones.
func (l *sustained) add(x int64) int64 {
	l.last[l.n%loadSamples] = x
	l.n++
	return slices.Min(l.last[:])
}

// load is what the broker knows about its load.
type load struct {
	sustainedLag   sustained // only used by watchLoad, like the next two
	sustainedCrowd sustained
	nextRelease    time.Time    // see memoryNeeded
	lag            atomic.Int64 // see Stats.LoopLag
	memory         atomic.Int64 // see memoryInUse
	state          atomic.Uint32
	why            atomic.Pointer[string]
	anyLag         bool // tests ignore lag, because the machine may be slow
}

// now returns the load level.
func (l *load) now() Load { return Load(l.state.Load()) }

// reason explains why the level is not Normal.
func (l *load) reason() string {
	if s := l.why.Load(); s != nil {
		return *s
	}
	return ""
}

// Thresholds: the lag of the loops, memory in percent of MaxMemory, and waiting clients in percent of the limit for
// them. A level ends well below the threshold at which it begins.
const (
	crowdedAt                  = 100
	crowdedWait                = time.Second // a wait for the Authenticator that counts as 100 %
	busyLag, sheddingLag       = time.Second, 3 * time.Second
	busyMemory, sheddingMemory = 75, 90
	recoverAt                  = 80 // percent of the threshold
)

// loadFigures are the measurements that determine the load level.
type loadFigures struct {
	lag            time.Duration
	memory, budget int64 // budget is MaxMemory, 0: no limit
	crowd          int64 // in percent
	waiting        string
}

// assessLoad returns the load level for these figures, given the last level.
func assessLoad(was Load, f loadFigures) (is Load, why string) {
	over := func(state Load, value, mark int64) bool {
		if was >= state {
			mark = mark * recoverAt / 100
		}
		return value >= mark
	}
	for _, x := range []struct {
		state  Load
		lag    time.Duration
		memory int64
	}{{Shedding, sheddingLag, sheddingMemory}, {Busy, busyLag, busyMemory}} {
		switch {
		case f.budget > 0 && over(x.state, f.memory, f.budget/100*x.memory):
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

// crowd returns how close the clients that connect are to one of their limits, in percent, and explains it.
func crowd(c transport.ConnectLoad, wait time.Duration) (percent int64, why string) {
	for _, x := range []struct {
		percent int64
		why     string
	}{
		{int64(100 * c.Connecting / max(c.MaxConnecting, 1)),
			fmt.Sprintf("%d connections are waiting for their CONNACK", c.Connecting)},
		{int64(100 * c.Handshakes / max(c.MaxHandshakes, 1)),
			fmt.Sprintf("%d clients are in their TLS handshake or waiting for it", c.Handshakes)},
		{int64(100 * wait / crowdedWait),
			fmt.Sprintf("clients wait %v for their credentials to be checked", wait.Round(time.Millisecond))},
	} {
		if x.percent > percent {
			percent, why = x.percent, x.why
		}
	}
	return percent, why
}

func memorySamples() []metrics.Sample {
	return []metrics.Sample{
		{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/heap/unused:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
	}
}

// memoryInUse returns the heap that the last garbage collection found in use, and all memory outside the heap. Garbage
// does not count, because it is collected when memory is needed.
func memoryInUse(samples []metrics.Sample) int64 {
	metrics.Read(samples)
	n := samples[0].Value.Uint64() + samples[1].Value.Uint64()
	for _, s := range samples[2:] {
		n -= s.Value.Uint64()
	}
	return int64(n)
}

// watchLoad measures the load and reviews the slow clients until ctx is done.
func (b *Broker) watchLoad(ctx context.Context) {
	used := memorySamples()
	inUse := func() int64 { return memoryInUse(used) }
	if f := b.options().memoryInUse; f != nil {
		inUse = f
	}
	ticker := time.NewTicker(loadPeriod)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-b.memoryQueues.alarm:
			b.reviewHolders(inUse())
		case <-ticker.C:
			b.reviewQueues()
			b.reviewHolders(inUse())
			b.updateLoad(b.net.Lag(), b.memoryNeeded(inUse), b.net.ConnectLoad())
			b.logFull(time.Now())
		}
	}
}

// releaseEvery is the shortest time between two releases of the caches while the broker stays busy.
const releaseEvery = 2 * time.Second

// memoryNeeded returns the memory in use. If clients would be refused because of it, it first releases the caches and
// collects garbage, without which the figure of an idle broker would not fall.
func (b *Broker) memoryNeeded(inUse func() int64) int64 {
	l, memory, begin := &b.load, inUse(), time.Now()
	is, _ := assessLoad(l.now(), loadFigures{memory: memory, budget: b.options().MaxMemory})
	if is < Busy || l.now() >= Busy && begin.Before(l.nextRelease) {
		return memory
	}
	if c, ok := b.store.(store.Cacher); ok {
		c.ReleaseCaches()
	}
	debug.FreeOSMemory()
	l.nextRelease = time.Now().Add(max(releaseEvery, 20*time.Since(begin))) // a large heap takes long
	return inUse()
}

// updateLoad updates the load level, and logs a change.
func (b *Broker) updateLoad(lag time.Duration, memory int64, c transport.ConnectLoad) {
	l, o := &b.load, b.options()
	l.lag.Store(int64(lag))
	l.memory.Store(memory)
	var wait time.Duration
	if w, ok := o.Authenticator.(DelayReporter); ok {
		wait = w.Wait()
	}
	f := loadFigures{lag: time.Duration(l.sustainedLag.add(int64(lag))), memory: memory, budget: o.MaxMemory}
	if l.anyLag {
		f.lag = 0
	}
	f.crowd, f.waiting = crowd(c, wait)
	f.crowd = l.sustainedCrowd.add(f.crowd)
	was := l.now()
	is, why := assessLoad(was, f)
	l.why.Store(&why)
	if l.state.Store(uint32(is)); is == was {
		return
	}
	switch is {
	case Normal:
		b.log.Info("load is normal again")
	case Crowded:
		b.log.Warn("broker is crowded: new connections are delayed", "why", why)
	case Busy:
		b.log.Warn("broker is busy: new connections are refused", "why", why)
	case Shedding:
		b.log.Warn("broker is overloaded: new connections are refused, and QoS 0 messages are dropped", "why", why)
	}
}
