package series

import (
	"os"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

func TestACopyOfAnOpenHistoryHasAllResults(t *testing.T) {
	s := open(t, Options{})
	for i := range 3 {
		dir := t.TempDir()
		at := day.Add(time.Duration(2*i) * time.Hour)
		if got, err := Covered(dir); got != 0 || err != nil {
			t.Fatalf("an empty folder covers %v, %v", got, err)
		}
		must(t, s.Append([]probe.Result{run("a", at, 1), run("b", at, 1)}))
		s.Hold(func() {
			if s.folding.TryLock() || s.noting.TryLock() {
				panic("the database can change") // Close would wait for the lock
			}
			must(t, os.CopyFS(dir, os.DirFS(s.Dir())))
		})
		must(t, s.Checkpoint())
		must(t, open(t, Options{Dir: dir}).Close())
		if got, err := Covered(dir); got != time.Duration(i+1)*time.Hour || err != nil {
			t.Fatalf("copy %d covers %v, %v", i, got, err)
		}
	}
}
