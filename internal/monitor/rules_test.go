package monitor

import (
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/alert"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
)

// spacedRuns returns evenly spaced runs that end at a given time.
func spacedRuns(n int, every time.Duration, end time.Time, change func(*probe.Result)) (all []probe.Result) {
	for i := range n {
		at := end.Add(-time.Duration(n-i) * every)
		r := probe.Result{Probe: "heater", Kind: "roundtrip", Location: "cellar", Scheduled: at, Start: at}
		change(&r)
		if r.Class == probe.OK && r.Spans == nil {
			r.Spans = lasting(100 * time.Millisecond)
		}
		all = append(all, r)
	}
	return all
}

func lasting(d time.Duration) []probe.Span {
	return []probe.Span{{Phase: probe.Delivery, Took: d}, {Phase: probe.Total, Took: d}}
}

// Each rule that docs/tasks/alerts.md offers fires at the right time, and not before.
func TestARuleForEachNeed(t *testing.T) {
	_, text, _ := strings.Cut(readGuide(t), "```yaml\n"+toChoose)
	text, _, _ = strings.Cut(text, "```")
	plan := read(t, "probes:\n  - {name: heater, target: mqtt://localhost}\n"+text).Plan()

	now := time.Now().UTC().Truncate(time.Hour).Add(30 * time.Minute)
	before := now.Add(-time.Minute)
	ok := func(*probe.Result) {}
	fails := func(c probe.Class) func(*probe.Result) { return func(r *probe.Result) { r.Class = c } }
	from := func(place string, c probe.Class) func(*probe.Result) {
		return func(r *probe.Result) {
			r.Location = place
			r.Class = c
		}
	}
	lasts := func(d time.Duration) func(*probe.Result) { return func(r *probe.Result) { r.Spans = lasting(d) } }
	warm := func(t float64) func(*probe.Result) {
		return func(r *probe.Result) { r.Values = map[string]float64{"payload.temperature": t} }
	}
	ends := func(days int) func(*probe.Result) {
		return func(r *probe.Result) { r.CertificateEnd = now.AddDate(0, 0, days) }
	}
	sec := time.Second
	for name, x := range map[string]struct {
		still, fires []probe.Result
		after        time.Duration // between two evaluations
		severity     string
	}{
		"refused": {
			spacedRuns(1, sec, before, fails(probe.FailTimeout)), spacedRuns(1, sec, now, fails(probe.FailRefused)), 0, "critical",
		},
		"down": {
			spacedRuns(2, sec, before, fails(probe.FailTimeout)), spacedRuns(1, sec, now, fails(probe.FailDNS)), 0, "critical",
		},
		"down everywhere": {
			spacedRuns(3, sec, before, from("attic", probe.FailTLS)), spacedRuns(2, sec, now, from("garage", probe.FailTLS)), 0, "critical",
		},
		"cold": {spacedRuns(1, sec, before, warm(15)), spacedRuns(1, sec, now, warm(14.9)), 0, "critical"},
		"slower": {
			spacedRuns(300, 4*time.Minute, before, ok), spacedRuns(100, 5*sec, now, lasts(250*time.Millisecond)), 0, "warning",
		},
		"slow": {
			spacedRuns(19, sec, before, lasts(time.Second)), spacedRuns(1, sec, now, lasts(time.Second)), 5 * time.Minute, "critical",
		},
		"nothing runs": {spacedRuns(1, sec, now, ok), nil, 24 * time.Hour, "critical"},
		"certificate":  {spacedRuns(1, sec, before, ends(15)), spacedRuns(1, sec, now, ends(13)), 0, "warning"},
		"budget": {
			append(spacedRuns(700, 5*sec, before, ok), spacedRuns(2, sec, before.Add(500*time.Millisecond),
				fails(probe.FailTimeout))...), spacedRuns(20, sec, now, fails(probe.FailTimeout)), 0, "critical",
		},
		"fast enough": {spacedRuns(700, 5*sec, before, ok), spacedRuns(30, sec, now, lasts(400*time.Millisecond)), 0, "critical"},
	} {
		t.Run(name, func(t *testing.T) {
			h := store(t)
			one := plan
			one.Rules = nil
			for _, r := range plan.Rules {
				if r.Name == name {
					one.Rules = append(one.Rules, r)
				}
			}
			if len(one.Rules) != 1 {
				t.Fatal("the guide does not have it")
			}
			e, err := alert.New(one, alert.Options{Logger: quiet(), Past: func(name string, from, to time.Time) (series.Figures, error) {
				return h.Sum(series.Query{Series: h.Of(name), From: from, To: to})
			}})
			if err != nil {
				t.Fatal(err)
			}
			bring := func(rs []probe.Result) {
				if err := h.Append(rs); err != nil {
					t.Fatal(err)
				}
				e.Prime(rs)
			}
			bring(x.still)
			e.EvaluateAll(now)
			if len(e.Alerts()) != 0 {
				t.Errorf("too early there is %+v", e.Alerts())
			}
			bring(x.fires)
			e.EvaluateAll(now)
			if all := e.Alerts(); x.after > 0 && len(all) == 1 && all[0].Firing() {
				t.Errorf("it does not wait: %+v", all)
			}
			e.EvaluateAll(now.Add(x.after))
			if all := e.Alerts(); len(all) != 1 || !all[0].Firing() || all[0].Severity != x.severity {
				t.Errorf("then there is %+v", all)
			}
		})
	}
	if len(plan.Rules) != 10 {
		t.Errorf("the guide has %d rules, and this test knows 10", len(plan.Rules))
	}
}
