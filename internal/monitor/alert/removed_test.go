package alert

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/secret"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

func TestRemovedAlertsAreClosed(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		ops := &summaryNotifier{}
		old := &summaryNotifier{}
		compiled := func(r *Rule) *Rule {
			if err := r.Compile(); err != nil {
				t.Fatal(err)
			}
			return r
		}
		all := houses()
		w := newWorld(t, dir, Plan{
			Rules: []*Rule{down("ops", "old")}, Probes: all, Notifiers: map[string]Route{"ops": {Way: ops}, "old": {Way: old}},
		})
		defer func() { w.stop() }()
		w.fails("a1", "a2", "b1", "b2")
		time.Sleep(time.Minute)
		ops.take()
		old.take()
		expect := func(what, wantOps, wantOld string) {
			t.Helper()
			time.Sleep(time.Minute)
			if a, b := ops.take(), old.take(); a != wantOps || b != wantOld {
				t.Errorf("%s: ops got %q, the other %q", what, a, b)
			}
		}
		delete(all, "a1")
		w.e.SetPlan(w.plan)
		expect("without the probe", "removed a1", "removed a1")

		w.plan.Rules = []*Rule{compiled(&Rule{Name: "down", When: "!ok", Probes: []string{"b*"}, To: []string{"ops", "old"}})}
		w.e.SetPlan(w.plan)
		expect("the rule is for others", "removed a2", "removed a2")

		w.plan.Rules = []*Rule{compiled(&Rule{Name: "down", When: "!ok", Probes: []string{"b*"}, To: []string{"ops"}})}
		w.plan.Notifiers = map[string]Route{"ops": {Way: ops}}
		w.e.SetPlan(w.plan)
		expect("without the receiver", "", "removed b1, removed b2")
		if n := len(w.e.Alerts()); n != 2 {
			t.Errorf("%d alerts stand", n)
		}

		w.stop() // and while the monitor does not run
		delete(all, "b1")
		w.start()
		w.fails("b2") // still
		expect("after a restart", "removed b1", "")
		w.plan.Rules = []*Rule{compiled(&Rule{Name: "another", When: "failed(1) > 5", To: []string{"ops"}})}
		w.e.SetPlan(w.plan)
		expect("without the rule", "removed b2", "")
		if n := len(w.e.Alerts()); n != 0 {
			t.Errorf("%d alerts stand", n)
		}
	})
}

func TestRemovedIsNotResolved(t *testing.T) {
	ms := messages()
	ms[0].State = Removed
	if got := Title(ms); got != "REMOVED: heater (down)" {
		t.Errorf("the title is %q", got)
	}
	if got := ms[0].Text(); strings.Contains(got, "resolved") || strings.Contains(got, "PUBACK") || !strings.Contains(got, "removed") {
		t.Errorf("the text is\n%s", got)
	}
	url, got := pagerDutyServer(t)
	if err := open(t, PagerDuty{Key: secret.Value{Text: "k"}, URL: url}).Send(t.Context(), ms); err != nil ||
		len(*got) != 1 || (*got)[0] != "resolve myelin/down/heater" {
		t.Errorf("PagerDuty got %q, %v", *got, err)
	}
}

// A new or renamed receiver gets the alerts that already fire.
func TestNewNotifiersGetFiringAlerts(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		old := &summaryNotifier{}
		ops := &summaryNotifier{}
		w := newWorld(t, dir, Plan{Rules: []*Rule{down("old")}, Probes: houses(), Notifiers: map[string]Route{"old": {Way: old}}})
		defer w.stop()
		w.fails("a1", "b1")
		time.Sleep(time.Minute)
		if _, err := w.e.Silence(Silence{Probes: []string{"b1"}, Until: time.Now().Add(time.Hour)}); err != nil {
			t.Fatal(err)
		}
		r := down("ops")
		if err := r.Compile(); err != nil {
			t.Fatal(err)
		}
		w.plan.Rules = []*Rule{r}
		w.plan.Notifiers = map[string]Route{"ops": {Way: ops}}
		w.e.SetPlan(w.plan)
		time.Sleep(10 * time.Minute)
		if got := old.take() + "; " + ops.take(); got != "firing a1, firing b1; removed a1, removed b1; firing a1" {
			t.Errorf("they were told %s", got)
		}
		time.Sleep(time.Hour)
		if got := ops.take(); got != "firing b1" {
			t.Errorf("after the silence: %s", got)
		}
	})
}

// An alert that only one location has caused ends when that location is removed.
func TestRemovedLocation(t *testing.T) {
	startWithRule(t, &Rule{Name: "down", When: "failed(3) >= 2"}, time.Hour, func(t *testing.T, w *world, x *inbox) {
		at := func(places ...string) func(string, string) bool {
			return func(_, place string) bool { return slices.Contains(places, place) }
		}
		w.plan.RunsAt = at("attic", "cellar", "garage")
		w.e.SetPlan(w.plan)
		for range 3 {
			for _, place := range []string{"attic", "cellar", "garage"} {
				w.observeRun(func(r *probe.Result) {
					r.Location = place
					if place != "cellar" {
						r.Class = probe.FailTimeout
						r.Message = "no answer"
					}
				})
			}
			time.Sleep(groupWait)
		}
		wants(t, "at first", x.take(), "CRITICAL: p (down): no answer")
		w.plan.RunsAt = at("cellar", "garage")
		w.e.SetPlan(w.plan)
		time.Sleep(groupWait)
		wants(t, "another location fails, too", x.take())
		w.plan.RunsAt = at("cellar")
		w.e.SetPlan(w.plan)
		time.Sleep(groupWait)
		wants(t, "only the cellar is left", x.take(), "REMOVED: p (down)")
	})
}
