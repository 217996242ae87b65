package alert

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
)

// eventLog collects events as lines.
type eventLog struct {
	mu    sync.Mutex
	lines []string
}

func (d *eventLog) note(e series.Event) {
	d.mu.Lock()
	defer d.mu.Unlock()
	who := strings.Join(append(e.Notifiers, e.Who), ",")
	d.lines = append(d.lines, fmt.Sprintf("%s %s|%s|%s|%s|%s|%s",
		e.Kind, e.State, e.Alert, e.Probe, e.Location, strings.Trim(who, ","), e.Text))
}

// expect compares the events since the last call.
func (d *eventLog) expect(t *testing.T, what string, want ...string) {
	t.Helper()
	d.mu.Lock()
	defer d.mu.Unlock()
	if got := strings.Join(d.lines, "\n"); got != strings.Join(want, "\n") {
		t.Errorf("%s there are\n%s\nwant\n%s", what, got, strings.Join(want, "\n"))
	}
	d.lines = nil
}

func TestEventsOfAlerts(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		var d eventLog
		ops := &summaryNotifier{down: true}
		w := newWorld(t, dir, Plan{
			Rules:  []*Rule{{Name: "down", When: "failed(1) > 0", To: []string{"ops"}, Remind: time.Hour}},
			Probes: houses(), Notifiers: map[string]Route{"ops": {Way: ops}},
		})
		w.stop()
		w.o.Note = d.note
		w.start()
		defer func() { w.stop() }()

		w.fails("a1")
		time.Sleep(time.Minute) // several attempts
		ops.setDown(false)
		time.Sleep(10 * time.Minute)
		d.expect(t, "when it fails",
			"alert firing|down|a1|cellar|ops|a1 (down): the last run failed at cellar",
			"delivery failed|down|a1|cellar|ops|firing: a1 (down): the last run failed at cellar: the line is down",
			"delivery delivered|down|a1|cellar|ops|firing: a1 (down): the last run failed at cellar")
		time.Sleep(time.Hour)
		d.expect(t, "at a reminder", "delivery delivered|down|a1|cellar|ops|reminder: a1 (down): the last run failed at cellar")
		w.works("a1")
		time.Sleep(time.Minute)
		d.expect(t, "when it works",
			"alert resolved|down|a1|cellar|ops|a1 (down), after 1h11m0s",
			"delivery delivered|down|a1|cellar|ops|resolved: a1 (down), after 1h11m0s")

		w.fails("b1")
		time.Sleep(time.Minute)
		d.expect(t, "when another one fails",
			"alert firing|down|b1|cellar|ops|b1 (down): the last run failed at cellar",
			"delivery delivered|down|b1|cellar|ops|firing: b1 (down): the last run failed at cellar")
		ops.setDown(true)
		w.plan.Rules = nil
		w.plan.Notifiers = nil
		w.e.SetPlan(w.plan)
		time.Sleep(time.Minute)
		d.expect(t, "without the rule and the receiver",
			"alert removed|down|b1|cellar|ops|b1 (down); lasted 1m0s",
			"delivery given up|down|b1|cellar|ops|removed: b1 (down): the line is down")
	})
}

func TestEventsOfSilences(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		var d eventLog
		w := newWorld(t, dir, Plan{Rules: []*Rule{down()}, Probes: houses()})
		w.stop()
		w.o.Note = d.note
		begin := time.Now() // 2000-01-01
		w.plan.Silences = []Silence{
			{Alerts: []string{"down"}, Until: begin.Add(time.Hour), Why: "the new line"},
			{Probes: []string{"a1", "a2"}, Until: begin.Add(48 * time.Hour)},
		}
		w.start()
		defer func() { w.stop() }()
		d.expect(t, "at the start",
			"silence began|down||||alerts down; until 2000-01-01 01:00:00 UTC: the new line",
			"silence began|||||probes a1, a2; until 2000-01-03 00:00:00 UTC")
		one, err := w.e.Silence(Silence{
			Probes: []string{"b*"}, Labels: map[string]string{"house": "b"}, Until: begin.Add(2 * time.Hour), Who: "bea", Why: "new pipes",
		})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := w.e.Silence(Silence{Probes: []string{"a1"}, Until: begin.Add(2 * time.Hour), Who: "bea"}); err != nil {
			t.Fatal(err)
		}
		if _, err := w.e.EndSilence(one.ID, "ann"); err != nil {
			t.Fatal(err)
		}
		d.expect(t, "at runtime",
			"silence began||b*||bea|probes b*; label house=b; until 2000-01-01 02:00:00 UTC: new pipes",
			"silence began||a1||bea|probes a1; until 2000-01-01 02:00:00 UTC",
			"silence ended||b*||ann|probes b*; label house=b; ended early: new pipes")
		time.Sleep(61 * time.Minute)
		d.expect(t, "after an hour", "silence ended|down||||alerts down; expired: the new line")
		w.stop()
		time.Sleep(5 * time.Hour)
		w.start()
		d.expect(t, "after a restart", "silence ended||a1|||probes a1; expired")
		w.plan.Silences = nil
		w.e.SetPlan(w.plan)
		d.expect(t, "after a reload", "silence ended|||||probes a1, a2; removed from the configuration")
	})
}

func TestLastEventOfANotificationIsItsLead(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		var d eventLog
		w := newWorld(t, dir, Plan{
			Rules: []*Rule{
				{Name: "down", When: "!ok", Probes: []string{"a1"}, To: []string{"ops"}, Summary: "no heat"},
				{Name: "slow", When: "!ok", Probes: []string{"a2"}, To: []string{"ops"}, Summary: "little heat", Severity: "warning"},
			},
			Probes: houses(), Notifiers: map[string]Route{"ops": {Way: &summaryNotifier{}, Grouping: Grouping{By: []string{"house"}}}},
		})
		w.stop()
		w.o.Note = func(e series.Event) {
			if e.Kind == series.DeliveryEvent {
				e.Text, _, _ = strings.Cut(e.Text, ":")
				d.note(e)
			}
		}
		w.start()
		defer w.stop()

		w.fails("a1", "a2")
		time.Sleep(time.Minute)
		d.expect(t, "when a warning follows a critical alert",
			"delivery delivered|slow|a2|cellar|ops|firing",
			"delivery delivered|down|a1|cellar|ops|firing")
	})
}

func TestNewestHazardLeads(t *testing.T) {
	leak := alarm("cellar", "water_leak")
	leak.Since = morning(50)
	newer := aboutValues(Firing, leak)
	newer.Probe = "leaks"
	ms := append(deadPlugs(1), aboutValues(Firing, alarm("hall", "smoke")), newer, aboutWatch(Firing, probe.Absence{Device: "lamp"}))
	if got := leadOf(ms); got != 2 {
		t.Errorf("message %d leads, but the title is %q", got, newNotice(ms, morning(60)).title)
	}
}
