package disk

import (
	"crypto/rand"
	"log/slog"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/test/limitfs"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestTheHistoryIsInTheWayOnlyIfItsQueueWouldMakeRoom also has a slow session, which keeps one of the messages.
func TestTheHistoryIsInTheWayOnlyIfItsQueueWouldMakeRoom(t *testing.T) {
	fs := limitfs.New(vfs.NewMem(), 200<<20)
	forwards := new(store.Forwards)
	forwards.History.Store(true)
	e := openWithLimitedSpace(t, fs, Options{Forwards: forwards, MinFreeBytes: 20 << 20})
	session := func(id string) store.Session { return claim(t, e, store.ClaimRequest{ClientID: id, Expiry: 1000}).s }
	history := session(store.HistoryID)
	consumer := session("consumer")
	slow := session("slow")
	payload := make([]byte, 256<<10)
	for i := range 20 {
		to := []store.Session{history, consumer}
		if i == 0 {
			to = append(to, slow)
		}
		rand.Read(payload)
		if err := e.push(t, message(t, "t", string(payload), 1, false), to...); err != nil {
			t.Fatal(err)
		}
	}
	if err := e.db.Flush(); err != nil {
		t.Fatal(err)
	}
	expect := func(when string, free int64, want bool) {
		t.Helper()
		wait.Until(t, when, func() bool { // the database may delete a log at any time
			for _, n := range []int64{19 << 20, free} {
				fs.SetFree(n)
				e.space.update()
			}
			e.tidy(time.Now())
			return e.space.full.Load() && e.space.short.Load() == 25<<20-free && forwards.HistoryInTheWay.Load() == want
		})
	}
	expect("it is not in the way while a consumer needs the messages", 22<<20, false)
	takeAll(consumer)
	expect("it is in the way when it alone needs them", 22<<20, true)
	expect("it is not in the way if the disk would stay full", 10<<20, false)

	expect("it is in the way again", 22<<20, true)
	takeAll(history)
	wait.Until(t, "the disk has room again", func() bool {
		e.tidy(time.Now())
		e.space.wake()
		return e.sweep() == nil && e.Stats().State == store.Healthy && !forwards.HistoryInTheWay.Load()
	})
	if got := takeAll(slow); got != 1 {
		t.Errorf("the slow session gets %d messages, want 1", got)
	}
}

func TestAStartThatHasFreedSpaceLeavesNoFullDisk(t *testing.T) {
	fs := limitfs.New(vfs.NewMem(), 100<<20)
	shut(openWithLimitedSpace(t, fs, Options{}))
	var failed atomic.Bool
	e, err := Open(Options{Dir: "data", ReserveBytes: 100_000, pause: time.Hour, FS: errorfs.Wrap(fs, errorfs.InjectorFunc(
		func(op errorfs.Op) error {
			if op.Kind == errorfs.OpCreate && strings.HasSuffix(op.Path, ".log") && !failed.Swap(true) {
				return syscall.ENOSPC
			}
			return nil
		}))})
	if err != nil {
		t.Fatal(err)
	}
	defer shut(e)
	if got := e.Stats().State; got != store.Healthy || !failed.Load() {
		t.Errorf("the store is %v, and a write has failed: %v", got, failed.Load())
	}
}

func TestTheLogOfAFullDiskShowsNoAmpleFreeSpace(t *testing.T) {
	log := new(logged)
	e := &Engine{log: slog.New(slog.NewTextHandler(log, nil)), space: &space{minFree: 12 << 20}}
	e.space.free.Store(48 << 20)
	e.logFull(true, new(bool))
	if got := log.b.String(); strings.Contains(got, "min_free") || !strings.Contains(got, "a write has failed") {
		t.Errorf("got %s, want the failed write as the reason", got)
	}
}
