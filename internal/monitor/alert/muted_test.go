package alert

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
)

func TestMutedSaysWhy(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		broker := &Rule{Name: "broker", When: "!ok", Probes: []string{"b1"}, To: []string{"ops"}}
		device := &Rule{Name: "device", When: "!ok", For: time.Minute, To: []string{"ops"}, Unless: []string{"broker"}}
		w := newWorld(t, dir, Plan{
			Rules: []*Rule{broker, device}, Probes: houses(), Notifiers: map[string]Route{"ops": {Way: &summaryNotifier{}}},
		})
		w.stop()
		w.o.Quiet = func(name string, _ time.Time) bool { return name == "a2" }
		w.start()
		defer w.stop()
		w.fails("a1", "a2", "b1")
		soon := time.Now().Add(time.Hour).UTC()
		later := time.Now().Add(2 * time.Hour).UTC()
		for _, until := range []time.Time{later, soon} {
			if _, err := w.e.Silence(Silence{Alerts: []string{"broker"}, Until: until}); err != nil {
				t.Fatal(err)
			}
		}
		for k, want := range map[Key]Muted{
			{"device", "a1"}:  {Reason: ByAlert, Cause: "broker"},
			{"device", "a2"}:  {Reason: ByMaintenance},
			{"broker", "b1"}:  {Reason: BySilence, Until: later},
			{"another", "b1"}: {},
		} {
			if got := w.e.Muted(k); got != want {
				t.Errorf("%v is muted by %+v, want %+v", k, got, want)
			}
		}
		if d := w.e.FiresAfter("device"); d != time.Minute {
			t.Errorf("device fires after %v", d)
		}
	})
}

// TestOutageInMaintenance checks that only an outage that outlasts the window is reported, with the first run after it.
func TestOutageInMaintenance(t *testing.T) {
	for runs, want := range map[string]string{ // one each minute; | is the end of the window
		"FFFF.|...": "",
		"FFFFF|...": "",
		"FFFF.|F..": "",
		"FFFFF|F":   "firing a1",
	} {
		dir := t.TempDir()
		synctest.Test(t, func(t *testing.T) {
			ops := &summaryNotifier{}
			w := newWorld(t, dir, Plan{
				Rules:  []*Rule{{Name: "down", When: "failed(5) >= 3", To: []string{"ops"}}},
				Probes: houses(), Notifiers: map[string]Route{"ops": {Way: ops}},
			})
			w.stop()
			end := time.Now().Add(4*time.Minute + time.Second)
			w.o.Quiet = func(_ string, at time.Time) bool { return at.Before(end) }
			w.start()
			defer w.stop()
			for _, run := range strings.Replace(runs, "|", "", 1) {
				r := result(time.Now(), map[rune]probe.Class{'F': probe.FailTimeout}[run], time.Millisecond)
				r.Probe = "a1"
				r.Scheduled = time.Now()
				w.e.Evaluate([]probe.Result{r})
				time.Sleep(time.Minute)
			}
			if got := ops.take(); got != want {
				t.Errorf("%s: got %q, want %q", runs, got, want)
			}
		})
	}
}

func TestErrorsWithoutMaintenance(t *testing.T) {
	past := func(string, time.Time, time.Time) (f series.Figures, _ error) {
		f.Add(&probe.Result{Class: probe.FailTimeout})
		f.Add(&probe.Result{Class: probe.FailTimeout, Excluded: series.Maintenance})
		return f, nil
	}
	if n := new(subject).facts(past, new(cause)).Errors(time.Hour); n != 1 {
		t.Errorf("%d errors, want 1", n)
	}
}

func TestAlertOutlastsItsSilence(t *testing.T) {
	withRule(t, "!ok", func(w *world, expect func(string)) {
		w.fails("a1")
		expect("firing a1")
		if _, err := w.e.Silence(Silence{Until: time.Now().Add(15 * time.Minute)}); err != nil {
			w.t.Fatal(err)
		}
		expect("")
		w.stop()
		time.Sleep(time.Hour)
		w.start()
		w.fails("a1")
		expect("reminder a1")
		expect("")
	})
}

func TestAlertBecomesCriticalInMaintenance(t *testing.T) {
	withRule(t, "!ok", func(w *world, expect func(string)) {
		fail := func(severity string, maintained bool) {
			w.stop()
			w.plan.Rules[0].Severity = severity
			w.o.Quiet = func(string, time.Time) bool { return maintained }
			w.start()
			w.fails("a1")
		}
		fail("warning", false)
		expect("firing a1")
		fail("critical", true)
		expect("")
		fail("critical", false)
		expect("firing a1")
	})
}
