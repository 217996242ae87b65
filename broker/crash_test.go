package broker

import (
	"fmt"
	"net"
	"os"
	"strconv"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
)

// crashSeeds returns the seeds of the workloads: few, or as many as MYELIN_CRASH says, beginning with
// MYELIN_CRASH_FROM.
func crashSeeds(few int) (seeds []uint64) {
	from, _ := strconv.ParseUint(os.Getenv("MYELIN_CRASH_FROM"), 10, 64)
	if n, err := strconv.Atoi(os.Getenv("MYELIN_CRASH")); err == nil {
		few = n
	}
	for i := range few {
		seeds = append(seeds, from+uint64(i))
	}
	return seeds
}

// crashStep is the distance between the tested operations of the file system. It is 1 in the long tests without
// the race detector, and with MYELIN_CRASH, so that none is left out.
func crashStep() int64 {
	if need.AllCases() || os.Getenv("MYELIN_CRASH") != "" {
		return 1
	}
	return 31
}

// unsyncedPart returns how much of what was not synced survives a crash, in percent.
func unsyncedPart(at int64) int { return []int{0, 50, 100, 0, 20}[at%5] }

// shapes are different sizes of the store.
var shapes = []struct {
	name string
	make func(w *world)
}{
	{"Shipped", func(w *world) {}},
	{"Small", func(w *world) { // writes tables, deletes segments and reads messages back all the time
		w.steps = 90
		w.large = 4000
		w.o.tuneDisk = func(o *disk.Options) {
			o.MemTableBytes = 64 << 10
			o.SegmentMessages = 5
			o.CacheBytes = 2000
		}
	}},
}

// everyShape runs a test for each shape and seed.
func everyShape(t *testing.T, few int, f func(t *testing.T, seed uint64, fresh func(t testing.TB) *world)) {
	for _, s := range shapes {
		for _, seed := range crashSeeds(few) {
			t.Run(fmt.Sprint(s.name, seed), func(t *testing.T) {
				t.Parallel()
				f(t, seed, func(t testing.TB) *world {
					w := newWorld(t, seed)
					s.make(w)
					return w
				})
			})
		}
	}
}

// TestCrashEverywhere cuts the power before each operation of the file system that changes something; see crashStep.
// Everything that was acknowledged must survive.
func TestCrashEverywhere(t *testing.T) {
	t.Parallel()
	everyShape(t, 1, func(t *testing.T, _ uint64, fresh func(testing.TB) *world) {
		for at, cut := int64(1), true; cut; at += crashStep() { // in the last round the power is only cut at the end
			w := fresh(t)
			_, cut = w.live(at, unsyncedPart(at))
			w.finish()
			if !w.report(fmt.Sprint("crash before operation ", at)) {
				return
			}
			if !cut {
				t.Log("fewer than", at, "operations")
			}
		}
	})
}

// TestCrashAgain cuts the power a second time, during the restart or after it.
func TestCrashAgain(t *testing.T) {
	need.Long(t)
	t.Parallel()
	everyShape(t, 1, func(t *testing.T, seed uint64, fresh func(testing.TB) *world) {
		for at, cut := int64(1), true; cut; at += crashStep() {
			w := fresh(t)
			w.steps /= 2
			first := 60 + int64(seed*31+uint64(at)*7)%80
			w.live(first, unsyncedPart(at+1))
			_, cut = w.live(at, unsyncedPart(at))
			w.finish()
			if !w.report(fmt.Sprint("crash before operation ", first, ", and again before operation ", at)) {
				return
			}
			if !cut {
				t.Log("fewer than", at, "operations")
			}
		}
	})
}

// TestCrashChain crashes many times in a row, at random moments.
func TestCrashChain(t *testing.T) {
	t.Parallel()
	everyShape(t, need.Sample(4), func(t *testing.T, seed uint64, fresh func(testing.TB) *world) {
		w := fresh(t)
		w.steps /= 2
		for range 12 {
			at := int64(1 + w.r.IntN(200))
			w.live(at, unsyncedPart(at))
			if len(w.faults) > 0 {
				break
			}
		}
		w.finish()
		w.report("a chain of crashes")
	})
}

// TestDiskErrorEverywhere lets each operation that changes something fail once. Later acknowledgements must be true,
// and the broker must continue.
func TestDiskErrorEverywhere(t *testing.T) {
	t.Parallel()
	everyShape(t, 1, func(t *testing.T, _ uint64, fresh func(testing.TB) *world) {
		if !inOwnProcess(t) {
			return
		}
		for at, hit := int64(1), true; hit; at += crashStep() {
			w := fresh(t)
			w.steps /= 2
			hit = w.failing(at, unsyncedPart(at))
			w.finish()
			if !w.report(fmt.Sprint("operation ", at, " fails")) {
				return
			}
			if !hit {
				t.Log("fewer than", at, "operations")
			}
		}
	})
}

// failing runs the broker while operation at fails, and cuts the power at the end. It returns false if there were fewer
// operations.
func (w *world) failing(at int64, percent int) bool {
	ok := w.boot(percent, func(n int64, op errorfs.Op) error {
		if n != at {
			return nil
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		w.faulty = true
		w.note("DISK", fmt.Sprint("operation ", n, " fails: ", op.Kind, " ", op.Path))
		return errInjected
	})
	if ok {
		w.work()
		w.checkServesWithoutDisk()
	}
	w.mu.Lock()
	hit := w.faulty
	w.mu.Unlock()
	w.crash("at the end of the workload", func() { w.disk = w.plug.after(percent, w.seed+uint64(at)) })
	w.stop()
	return hit
}

// checkServesWithoutDisk checks that the broker serves clients that need no disk, with QoS 0.
func (w *world) checkServesWithoutDisk() {
	w.mu.Lock()
	defer w.mu.Unlock()
	c := newClient(w.ledger, "zero", packet.V5)
	defer func() { w.clients = w.clients[:len(w.clients)-1] }()
	w.mu.Unlock()
	conn, err := net.Dial("tcp", w.b.addr)
	w.mu.Lock()
	if err != nil {
		w.fault("dial: %v", err)
		return
	}
	k := c.connect(conn, packet.Connect{CleanStart: true, RequestProblemInfo: true})
	if !w.wait("CONNACK without a disk", func() bool { return k.online }) {
		return
	}
	k.subscribe("zero", 0)
	k.publish("zero", 0, false, false, 1)
	w.wait("QoS 0 without a disk", func() bool { return len(k.seen) > 0 })
}

// TestCrashSuiteSeesLoss checks that these tests find a disk that does not sync.
func TestCrashSuiteSeesLoss(t *testing.T) {
	t.Parallel()
	for _, suffix := range []string{".log", ""} {
		found := false
		for at := int64(20); at < 200 && !found; at += 7 {
			w := newWorld(t, 1)
			w.under = func(m *vfs.MemFS) vfs.FS { return lyingFS{m, suffix} }
			w.live(at, 0)
			w.under = func(m *vfs.MemFS) vfs.FS { return m }
			w.finish()
			found = len(w.faults) > 0
		}
		if !found {
			t.Errorf("a disk that does not sync files %q is not noticed", "*"+suffix)
		}
	}
}
