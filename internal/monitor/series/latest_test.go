package series

import (
	"fmt"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

func TestLatest(t *testing.T) {
	dir := t.TempDir()
	s := open(t, Options{Dir: dir})
	expect := func(what string, want string) {
		t.Helper()
		must(t, s.Checkpoint())
		all, err := s.Latest()
		must(t, err)
		x := all[Series{"door", "cellar"}]
		if got := fmt.Sprintf("%v at %s since %s",
			x.Result.Class, x.Result.Scheduled.Format("15:04"), x.Since.Format("15:04")); got != want || len(x.Result.Packets) > 0 {
			t.Errorf("%s: %s, want %s", what, got, want)
		}
	}
	at := func(minute int) time.Time { return day.Add(time.Duration(minute) * time.Minute) }
	must(t, s.Append([]probe.Result{run("door", at(1), 5), run("door", at(2), 5), failed("window", at(2), probe.FailTLS)}))
	expect("it succeeds", "ok at 00:02 since 00:01")
	missed := probe.Result{Probe: "door", Location: "cellar", Scheduled: at(64), Start: at(64), Missed: true}
	must(t, s.Append([]probe.Result{
		failed("door", at(62), probe.FailTimeout), run("door", at(3), 5), failed("door", at(63), probe.FailRefused), missed,
	}))
	expect("it fails in two ways", "refused at 01:03 since 01:02")
	must(t, s.Append([]probe.Result{run("door", at(61), 5)}))
	expect("an older run comes late", "refused at 01:03 since 01:02")
	must(t, s.Close())
	s = open(t, Options{Dir: dir})
	expect("opened again", "refused at 01:03 since 01:02")

	must(t, s.Append([]probe.Result{run("door", at(70), 5)}))
	must(t, s.Sweep(at(5).Add(s.o.Hours+time.Hour)))
	expect("the old is swept", "ok at 01:10 since 01:10")
	if all, err := s.Latest(); err != nil || len(all) != 1 {
		t.Errorf("%d series are left: %v", len(all), err)
	}
}
