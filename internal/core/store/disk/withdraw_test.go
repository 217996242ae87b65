package disk

import (
	"fmt"
	"math"
	"runtime"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/test/storetest"
)

func TestWithdrawalSurvivesCrash(t *testing.T) {
	fs := vfs.NewCrashableMem()
	e := open(t, Options{Dir: "data", FS: fs}, storetest.Limits{})
	defer shut(e)
	s := claim(t, e, store.ClaimRequest{ClientID: "pump", Expiry: 100}).s
	for _, text := range []string{"a", "b", "c", "d", "e"} {
		must(t, func(c store.Completer) (bool, error) {
			return e.Publish(message(t, "t", text, 1, false), []store.Target{{To: s, QoS: 1}}, store.Inbound{}, c, 0)
		})
	}
	var at []uint64
	for w := range e.Waiting("pump", math.MaxInt) {
		at = append(at, w.Position)
	}
	for _, c := range []struct {
		positions []uint64
		want      string
	}{
		{[]uint64{at[1], at[3]}, "[a c e]"},
		{[]uint64{at[0], at[2]}, "[e]"},
	} {
		if _, err := e.Withdraw(t.Context(), "pump", c.positions); err != nil {
			t.Fatal(err)
		}
		recovered := after(t, fs)["pump"].Session
		var left []string
		for w, read := range recovered.(*queue).e.Waiting("pump", math.MaxInt) {
			left = append(left, string(read().Payload()))
			if !w.Uncertain {
				t.Errorf("%+v is not uncertain, although its client was connected", w)
			}
		}
		if got := fmt.Sprint(left); got != c.want {
			t.Errorf("after a crash %s wait, want %s", got, c.want)
		}
	}
}

func TestListingALongQueueTakesLittleMemory(t *testing.T) {
	const n = 25 * store.ListedAtOnce
	e := open(t, Options{Dir: "data", FS: vfs.NewMem(), MemTableBytes: smallLogs}, storetest.Limits{})
	defer shut(e)
	q := claim(t, e, store.ClaimRequest{ClientID: "pump", Expiry: 100}).s.(*queue)
	e.mu.Lock()
	for lsn := range uint64(n) {
		q.push(&ref{lsn: 1 + lsn})
	}
	e.mu.Unlock()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	listed := 0
	for range e.Waiting("pump", math.MaxInt) {
		listed++
	}
	runtime.ReadMemStats(&after)
	if used := after.TotalAlloc - before.TotalAlloc; listed != n || used > 8*n {
		t.Errorf("listing %d messages has allocated %d bytes, want %d messages and at most %d bytes", listed, used, n, 8*n)
	}
}
