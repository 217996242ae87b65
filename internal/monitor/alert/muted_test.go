package alert

import (
	"testing"
	"testing/synctest"
	"time"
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
		soon, later := time.Now().Add(time.Hour).UTC(), time.Now().Add(2*time.Hour).UTC()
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
