package disk

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

func TestAStartRenewsNoGrace(t *testing.T) {
	for _, c := range []struct {
		name      string
		absent    time.Duration // before the stop; negative: the client is connected during a crash
		remaining time.Duration // of the grace, after the start
	}{
		{"connected during a crash", -1, session.Grace},
		{"disconnected by the stop", 0, session.Grace},
		{"left shortly before", session.Grace - time.Minute, time.Minute},
		{"forgotten", session.Grace, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(30 * 365 * 24 * time.Hour) // a store does not trust a wall clock in the year 2000
			fs := vfs.NewCrashableMem()
			e := openWithLimitedSpace(t, fs, Options{MemTableBytes: smallLogs})
			if err := e.Recover(nil); err != nil {
				t.Fatal(err)
			}
			s := claim(t, e, store.ClaimRequest{ClientID: "a", Expiry: 100_000}).s
			if c.absent < 0 {
				fs = fs.CrashClone(vfs.CrashCloneCfg{})
			}
			s.Detach(100_000, false, nil, 0)
			time.Sleep(c.absent)
			shut(e)
			time.Sleep(time.Hour)
			reboot := func() { // the machine's uptime does not follow the time of the test
				anchor := ReadAnchor(fs, "data")
				anchor.Boot = ""
				if err := WriteAnchor(fs, "data", anchor); err != nil {
					t.Fatal(err)
				}
			}
			reboot()
			shut(openWithLimitedSpace(t, fs, Options{MemTableBytes: smallLogs})) // a command, which serves no client
			reboot()
			e = openWithLimitedSpace(t, fs, Options{MemTableBytes: smallLogs})
			var q *queue
			if err := e.Recover(func(s *store.StoredSession) bool { q = s.Session.(*queue); return true }); err != nil {
				t.Fatal(err)
			}
			attended := func() bool {
				e.mu.Lock()
				defer e.mu.Unlock()
				return q.Attended()
			}
			remaining := time.Duration(0)
			for ; attended(); remaining += time.Minute {
				time.Sleep(time.Minute)
			}
			if remaining != c.remaining {
				t.Errorf("%s: the queue may grow for %v, want %v", c.name, remaining, c.remaining)
			}
		})
	}
}
