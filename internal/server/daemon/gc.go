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

// These are the targets for the garbage collector. GOGC overrides both.
//
// With gcPercent, a collection starts when the heap has grown by half; Go's default waits until it has doubled. The
// message path leaves little garbage, so this costs no measurable CPU and saves a quarter of the resident memory.
//
// startPercent applies while the data directory is read. It keeps the peak memory use during startup close to what the
// broker needs afterwards.
const (
	gcPercent    = 50
	startPercent = 33
)

// largeStart is the minimum heap size at which it is worth returning memory to the system after startup.
const largeStart = 64 << 20

// tuneGC sets the GC percentage to startPercent for the duration of startup, unless GOGC is set. A cluster node (node
// is true) uses gcPercent instead. It loads a small object for each queued message, and collecting less often cuts its
// startup time by a third.
//
// Call the returned function ready once startup is complete. It switches to gcPercent, and releases the memory used for
// reading a large data directory, which an idle broker would otherwise hold for minutes. The function undo restores the
// original percentage.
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

// settleHeap returns memory to the system if startup has made the heap large. The argument is the value of
// MemStats.TotalAlloc before startup.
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

// Once the heap reaches largeHeap bytes, it may grow by only largePercent between collections. At that size,
// collections are rare even with this lower percentage.
const largeHeap, largePercent = 128 << 20, 33

// growthPercent returns the GC percentage for a live heap of the given size.
//
// Messages for durable sessions and for a cluster produce garbage, so with a fixed percentage a small heap would be
// collected dozens of times a second. The percentage is therefore raised, to let the heap grow by up to min(allocated,
// most) bytes between collections. The parameter allocated is the number of bytes allocated during the last adjustEvery
// interval.
//
// The result changes only in large steps, because each change of the percentage briefly stops the program.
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

// manageHeap adjusts the garbage collector, and returns memory to the system after a surge, until stop is called. It
// does nothing if GOGC is set.
//
// The memory has to be returned explicitly, because the collector does not run while nothing is allocated. A broker
// that has just accepted a million clients would otherwise keep twice the memory it needs.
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
		for range clock.AlignedTicks(ctx.Done(), adjustEvery) {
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
				if ctx.Err() != nil { // a large heap would delay the stop
					return
				}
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

// surplus reports whether it is worth running a garbage collection now to release memory. The heap's unused memory must
// have grown by more than a sixteenth of the live heap. The program must also be allocating little, or it would need
// the released memory again at once.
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
