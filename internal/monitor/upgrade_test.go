package monitor

import (
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/series"
)

// TestUpgrade continues with the folder of a monitor of commit 1b3d19d that was killed while two probes failed. Its
// receiver had accepted the message about heater, and was not reachable for the one about lamp.
func TestUpgrade(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/1b3d19d")); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		began := time.Date(2026, 12, 23, 4, 55, 8, 0, time.UTC)
		time.Sleep(time.Until(began.Add(5 * time.Minute)))
		var down atomic.Bool
		down.Store(true)
		p := start(t, dir, &down, "heater", "lamp")
		defer func() { p.stop() }()
		time.Sleep(5 * time.Minute)

		sum, err := p.store.Sum(series.Query{From: began, To: began.Add(2 * time.Minute)})
		if err != nil || sum.Runs != 16 || sum.Errors() != 13 {
			t.Errorf("%v, of that time there are %d runs and %d errors", err, sum.Runs, sum.Errors())
		}
		since := map[string]string{}
		for _, s := range p.m.States() {
			since[s.Probe] = s.Since.Format(time.TimeOnly)
		}
		if since["heater"] != "04:55:09" || since["lamp"] != "04:55:38" {
			t.Errorf("they fail since %v", since)
		}
		for _, a := range p.alerts.Alerts() {
			if !a.Firing() || a.Since.Format(time.TimeOnly) != since[a.Probe] {
				t.Errorf("the alert is %+v", a)
			}
		}
		if all := p.alerts.Silences(); len(all) != 1 || all[0].ID != 1 || all[0].Why != "new pipes" || all[0].Until.Year() != 2099 {
			t.Errorf("silences are %+v", all)
		}

		down.Store(false)
		time.Sleep(time.Minute)
		all, _, err := p.store.Events(series.EventQuery{
			Limit: 100, OldestFirst: true, Match: func(e *series.Event) bool { return e.Kind == series.DeliveryEvent },
		})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, e := range all {
			what, _, _ := strings.Cut(e.Text, ":")
			got = append(got, e.State+" "+what+" "+e.Probe)
		}
		slices.Sort(got)
		// That release has no receipts, so the alert about heater is sent once more.
		want := []string{"delivered firing heater", "delivered firing lamp", "delivered resolved heater", "delivered resolved lamp"}
		if !slices.Equal(got, want) {
			t.Errorf("messages are %q, want %q", got, want)
		}
	})
}
