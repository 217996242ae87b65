package monitor

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/alert"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
)

// inbox is a receiver that accepts everything.
type inbox struct{}

func (inbox) Send(context.Context, []alert.Message) error { return nil }

// program is a monitor with its alerts on a folder, as `myelin monitor` runs it. Its probes fail while down is set.
type program struct {
	store  *series.Store
	m      *Monitor
	alerts *alert.Engine
	stop   func()
}

func start(t *testing.T, dir string, down *atomic.Bool, probes ...string) *program {
	t.Helper()
	file := "location: cellar\nprobes:\n"
	labels := map[string]map[string]string{}
	for _, name := range probes {
		file += "  - {name: " + name + ", target: mqtt://localhost, interval: 10s}\n"
		labels[name] = nil
	}
	c := read(t, file)
	for _, e := range c.probes {
		e.run = func(_ context.Context, o probe.Occasion) probe.Result {
			r := probe.Result{
				Probe: e.Name, Kind: "roundtrip", Location: o.Location, Run: o.Run, Scheduled: o.Scheduled, Start: o.Scheduled,
			}
			if down.Load() {
				r.Class = probe.FailTimeout
				r.Phase = probe.Connect
				r.Message = "no CONNACK"
			}
			return r
		}
	}
	h, err := series.Open(series.Options{Dir: dir, Logger: quiet()})
	if err != nil {
		t.Fatal(err)
	}
	rule := &alert.Rule{Name: "down", When: "!ok", To: []string{"ops"}}
	if err := rule.Compile(); err != nil {
		t.Fatal(err)
	}
	plan := alert.Plan{Rules: []*alert.Rule{rule}, Probes: labels, Notifiers: map[string]alert.Route{"ops": {Way: inbox{}}}}
	e, err := alert.New(plan, alert.Options{File: filepath.Join(dir, "alerts.json"), Logger: quiet()}.WithResults(h))
	if err != nil {
		t.Fatal(err)
	}
	p := &program{store: h, alerts: e, m: New(c, h, quiet(), e.Evaluate)}
	var runs, alerts sync.WaitGroup
	ctx, cancel := context.WithCancel(t.Context())
	with, end := context.WithCancel(t.Context())
	alerts.Go(func() { e.Run(with) })
	runs.Go(func() {
		if err := p.m.Run(ctx); err != nil {
			t.Error(err)
		}
	})
	p.stop = func() {
		cancel()
		runs.Wait()
		end()
		alerts.Wait()
		if err := h.Close(); err != nil {
			t.Error(err)
		}
	}
	return p
}

// TestRestart checks that the visible history is the same after a restart.
func TestRestart(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		var down atomic.Bool
		p := start(t, dir, &down, "heater")
		time.Sleep(5 * time.Minute)
		down.Store(true)
		time.Sleep(5 * time.Minute)
		at := time.Now().Truncate(time.Microsecond)
		attic := probe.Result{Probe: "heater", Location: "attic", Scheduled: at, Start: at, Class: probe.FailRefused}
		if err := p.m.Take([]probe.Result{attic}); err != nil {
			t.Fatal(err)
		}
		before, told := p.m.States()[0], p.alerts.Deliveries()
		p.stop()
		time.Sleep(time.Hour)

		p = start(t, dir, &down, "heater")
		after := p.m.States()[0]
		if after.Last == nil || !after.Since.Equal(before.Since) || !after.Last.Scheduled.Equal(before.Last.Scheduled) ||
			after.Last.Message != "no CONNACK" {
			t.Errorf("the probe is %+v, and was %+v", after, before)
		}
		if x := after.Places; len(x) != 1 || x[0].Location != "attic" || !x[0].Since.Equal(at) || x[0].Last.Class != probe.FailRefused {
			t.Errorf("at other places it is %+v", x)
		}
		if x := p.alerts.Deliveries(); len(told) != 1 || len(x) != 1 || !x[0].At.Equal(told[0].At) || x[0].Way != "ops" {
			t.Errorf("deliveries are %+v, and were %+v", x, told)
		}
		down.Store(false)
		time.Sleep(time.Minute)
		if x := p.m.States()[0]; !x.Since.After(after.Last.Scheduled) || x.Last.Class != probe.OK {
			t.Errorf("after more runs the probe is %+v", x)
		}
		if _, err := p.alerts.Silence(alert.Silence{
			Probes: []string{"heater"}, Until: time.Now().Add(time.Hour), Who: "bea", Why: "new pipes",
		}); err != nil {
			t.Error(err)
		}
		p.stop()

		p = start(t, dir, &down, "heater")
		defer p.stop()
		all, _, err := p.store.Events(series.EventQuery{Limit: 100, OldestFirst: true})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, e := range all {
			got = append(got, fmt.Sprintf("%s %s at %q: %s", e.Kind, e.State, e.Location, e.Text))
		}
		want := []string{
			`probe ok at "cellar": the first run succeeded`,
			`probe failing at "cellar": timeout in phase connect: no CONNACK`,
			`alert firing at "cellar": heater (down): no CONNACK`,
			`delivery delivered at "cellar": firing: heater (down): no CONNACK`,
			`probe failing at "attic": refused in phase dns: `,
			`probe ok at "cellar": recovered after 1h5m0s`,
			`alert resolved at "cellar": heater (down), after 1h5m0s`,
			`delivery delivered at "cellar": resolved: heater (down), after 1h5m0s`,
			`silence began at "": probes heater; until 2000-01-01 02:11:00 UTC: new pipes`,
		}
		if !slices.Equal(got, want) {
			t.Errorf("the events are\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	})
}
