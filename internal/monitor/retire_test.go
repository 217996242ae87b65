package monitor

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
)

func TestNewProbeStartsEmpty(t *testing.T) {
	const (
		other   = "{name: other, target: 'mqtt://127.0.0.1:1'}"
		first   = other + ", {name: cloud, target: 'mqtt://127.0.0.1:1'}"
		changed = other + ", {name: cloud, target: 'mqtt://127.0.0.1:2'}"
	)
	for name, c := range map[string]struct {
		files        []string
		stores, kept bool // stores: a probe with the name is about to be stored
	}{
		"an edit":                     {files: []string{changed}, kept: true},
		"left out for a while":        {files: []string{other, first}, kept: true},
		"another probe in the file":   {files: []string{other, changed}},
		"a stored probe":              {files: []string{other}, stores: true},
		"the name still has an owner": {stores: true, kept: true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			read := func(probes string) *Config {
				c, err := Read(filepath.Join(dir, "monitor.yaml"), []byte("probes: ["+probes+"]"), Options{})
				if err != nil {
					t.Fatal(err)
				}
				return c
			}
			s, err := Open(read(first), "test", quiet())
			if err != nil {
				t.Fatal(err)
			}
			r := s.Monitor.allJobs()["cloud"].run(t.Context(), probe.Occasion{Run: 1, Scheduled: time.Now(), Location: "attic"})
			if err := s.Monitor.Take([]probe.Result{r}); err != nil {
				t.Fatal(err)
			}
			for _, file := range c.files {
				s.SetConfig(read(file))
			}
			if c.stores {
				s.FreeName("cloud")
			}
			if got := len(s.Monitor.withoutRetired([]probe.Result{r})) == 1; got != c.kept {
				t.Errorf("a run in progress is stored: %v, want %v", got, c.kept)
			}
			expectHistory(t, s.Results, c.kept)
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
			if s, err = Open(read(changed), "test", quiet()); err != nil {
				t.Fatal(err)
			}
			defer s.Close() //nolint:errcheck // its folder goes
			expectHistory(t, s.Results, c.kept)
		})
	}
}

// expectHistory checks the name under which the history has its only run and the event of that run.
// Each refresh takes time for every stored probe, so a series of new probes must not cause one each.
func TestANewNameLeavesPendingChangesAlone(t *testing.T) {
	c, err := Read(filepath.Join(t.TempDir(), "monitor.yaml"), []byte("probes: [{name: old, target: 'mqtt://127.0.0.1:1'}]"), Options{})
	if err != nil {
		t.Fatal(err)
	}
	s, err := Open(c, "test", quiet())
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	s.isBehind.Store(true)
	s.FreeName("new")
	if !s.isBehind.Load() {
		t.Error("the name of a new probe has caused a refresh")
	}
}

func expectHistory(t *testing.T, h *series.Store, kept bool) {
	t.Helper()
	names := []string{h.Series()[0].Probe}
	err := h.Results(series.Query{To: time.Now().Add(time.Hour)}, true, func(r *probe.Result) bool {
		names = append(names, r.Probe)
		return true
	})
	events, _, errEvents := h.Events(series.EventQuery{Limit: 9, Match: func(e *series.Event) bool { return e.Kind == series.ProbeEvent }})
	if err != nil || errEvents != nil || len(events) != 1 {
		t.Fatalf("got %d events, %v and %v; want one event", len(events), err, errEvents)
	}
	got := fmt.Sprint(append(names, events[0].Probe))
	if (kept && got != "[cloud cloud cloud]") || (!kept && strings.Count(got, "cloud (before ") != 3) {
		t.Errorf("the series, the run and the event belong to %s, want the name kept: %v", got, kept)
	}
}
