package daemon

import (
	"context"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/budget"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/server/config"
)

// gcPercent starts a collection when the heap has grown by half; Go's default waits until it has doubled. The message
// path leaves little garbage, so this costs no measurable CPU and saves a quarter of the resident memory. startPercent
// applies while the data directory is read, and keeps the peak close to the memory needed afterwards. GOGC overrides
// both.
const (
	gcPercent    = 50
	startPercent = 25
)

// largeStart is the heap size from which it is worth releasing memory after the start.
const largeStart = 64 << 20

// tuneGC sets startPercent unless GOGC is set. Call ready after the start: it sets gcPercent and releases the memory
// used for reading a large data directory, which an idle broker would otherwise hold for minutes. undo restores the
// previous setting. A node of a cluster reads a small object for each queued message, so it starts with gcPercent,
// which saves a third of the time.
func tuneGC(env []string, node bool) (ready, undo func()) {
	percent := startPercent
	if node {
		percent = gcPercent
	}
	var before runtime.MemStats
	runtime.ReadMemStats(&before)
	return func() {
		SetGCPercent(env, gcPercent)
		settleHeap(before.TotalAlloc)
	}, SetGCPercent(env, percent)
}

// SetGCPercent sets the garbage collection target percentage, unless env sets GOGC. undo restores the previous value.
func SetGCPercent(env []string, percent int) (undo func()) {
	if fixedGC(env) {
		return func() {}
	}
	old := debug.SetGCPercent(percent)
	return func() { debug.SetGCPercent(old) }
}

// fixedGC reports whether env sets GOGC.
func fixedGC(env []string) bool { return config.Getenv(env)("GOGC") != "" }

// settleHeap returns memory to the system if startup has made the heap large. allocated is MemStats.TotalAlloc from
// before startup.
func settleHeap(allocated uint64) {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	if m.HeapSys > largeStart && m.TotalAlloc-allocated > largeStart/2 {
		debug.FreeOSMemory()
	}
}

const (
	adjustEvery = 250 * time.Millisecond // how often manageHeap calls growthPercent
	tidyEvery   = 8                      // and after how many of these calls it looks for unused memory
	tidySlack   = 4 << 20                // the smallest amount that is worth a collection
)

// maxGarbage limits the extra heap growth that growthPercent allows; it is scaled down on a small machine. A cluster
// node copies each message many times on its way through the log, so it is allowed nodeFactor times as much.
const maxGarbage, nodeFactor = 32 << 20, 4

// A heap of at least largeHeap bytes may grow by only largePercent between collections, which are still rare at that
// size.
const largeHeap, largePercent = 128 << 20, 33

// growthPercent returns the GC percentage for a live heap of the given size. Messages for durable sessions and for a
// cluster produce garbage, so a small heap would be collected dozens of times a second. The heap may therefore grow by
// allocated, the bytes allocated in the last adjustEvery, up to most. The result changes in large steps, because each
// change briefly stops the program.
func growthPercent(live, allocated, most uint64) int {
	percent := uint64(gcPercent)
	if live >= largeHeap {
		percent = largePercent
	}
	for live > 0 && 2*percent*live/100 <= min(allocated, most) {
		percent *= 2
	}
	return int(percent)
}

// manageHeap adjusts the collector, and returns memory to the system after a surge, until stop is called.
// The collector does not run while nothing is allocated, so a broker that has just accepted a million clients would
// keep twice the memory it needs. manageHeap does nothing if GOGC is set.
func manageHeap(env []string, node bool) (stop func()) {
	if fixedGC(env) {
		return func() {}
	}
	factor := uint64(1)
	if node {
		factor = nodeFactor
	}
	return background.Start(context.Background(), func(ctx context.Context) {
		h := heapWatch{samples: heapSamples()}
		last := h.read()
		percent := gcPercent
		ticks := 0
		for range clock.Ticks(ctx.Done(), adjustEvery) {
			s := h.read()
			most := uint64(budget.OfProgram().Share(maxGarbage))
			if p := growthPercent(s.live, factor*(s.alloced-last.alloced), factor*most); p != percent {
				percent = p
				debug.SetGCPercent(p)
			}
			last = s
			ticks++
			if ticks%tidyEvery == 0 && h.surplus(s) {
				debug.FreeOSMemory()
				debug.FreeOSMemory() // pooled objects survive one collection
				h.left = h.read().slack()
			}
		}
	})
}

// heapState holds the runtime's heap statistics, in bytes.
type heapState struct {
	live    uint64 // in use after the last collection
	held    uint64 // obtained from the system and not yet released
	alloced uint64 // total of all allocations
}

// slack returns the memory that the heap holds but does not use.
func (s heapState) slack() uint64 { return s.held - min(s.live, s.held) }

// heapWatch decides when memory is given back.
type heapWatch struct {
	samples []metrics.Sample
	alloced uint64 // at the previous check
	left    uint64 // the slack that remained after the last release
}

// surplus reports whether a collection is worthwhile now. The slack must have grown by a sixteenth of the live heap.
// Allocation must also be low, or the memory would be needed again at once.
func (h *heapWatch) surplus(s heapState) bool {
	grown := s.alloced - min(h.alloced, s.alloced)
	h.alloced = s.alloced
	h.left = min(h.left, s.slack())
	return s.slack()-h.left > max(tidySlack, s.live/16) && grown < s.slack()/16
}

func heapSamples() []metrics.Sample {
	return []metrics.Sample{
		{Name: "/gc/heap/live:bytes"},
		{Name: "/gc/heap/allocs:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/unused:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
	}
}

func (h *heapWatch) read() heapState {
	metrics.Read(h.samples)
	v := func(i int) uint64 { return h.samples[i].Value.Uint64() }
	return heapState{live: v(0), alloced: v(1), held: v(2) + v(3) + v(4)}
}
