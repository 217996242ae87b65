package alert

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/secret"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
	"github.com/myelin-mqtt/myelin/internal/monitor/slo"
	"github.com/myelin-mqtt/myelin/test/need"
)

var noon = time.Date(2026, 12, 17, 12, 0, 0, 0, time.UTC)

// The life of an alert. Each line is an evaluation: its time, whether the rule holds, whether the alert is silenced,
// and the notification.
func TestAlertStates(t *testing.T) {
	for _, x := range []struct {
		name  string
		rule  Rule
		steps string
	}{
		{"at once", Rule{}, "0 yes: firing, 1 yes: , 2 no: resolved, 3 no: , 4 yes: firing"},
		{"after a while", Rule{For: 3 * time.Minute}, "0 yes: , 2 yes: , 3 yes: firing, 4 no: resolved"},
		{"not long enough", Rule{For: 3 * time.Minute}, "0 yes: , 2 no: , 3 yes: , 5 yes: , 6 yes: firing"},
		{
			"reminders", Rule{Remind: 10 * time.Minute},
			"0 yes: firing, 9 yes: , 10 yes: reminder, 15 yes: , 20 yes: reminder, 21 no: resolved",
		},
		{"quiet", Rule{}, "0 quiet: , 5 quiet: , 6 yes: firing, 7 quiet: , 8 no: resolved"},
		{"quiet, and over before", Rule{}, "0 quiet: , 5 no: "},
		{"worse", Rule{}, "0 warning: firing, 1 yes: firing, 2 warning: , 3 yes: firing"},
	} {
		x.rule.Name = "r"
		b := alertStates{}
		for _, step := range strings.Split(x.steps, ", ") {
			var minute int
			var how string
			if _, err := fmt.Sscanf(strings.ReplaceAll(step, ":", " "), "%d %s", &minute, &how); err != nil {
				t.Fatal(err)
			}
			_, want, _ := strings.Cut(step, ": ")
			severity := "critical"
			if how == "warning" {
				severity = how
			}
			got, a := b.update(noon.Add(time.Duration(minute)*time.Minute), &x.rule, "p", severity, how != "no", how == "quiet")
			if got != want {
				t.Errorf("%s: %s: got %q, want %q", x.name, step, got, want)
			}
			if got != "" && (a.Rule != "r" || a.Probe != "p" || a.Fired.IsZero()) {
				t.Errorf("%s: %s: it is about %+v", x.name, step, a)
			}
		}
	}
}

func result(at time.Time, c probe.Class, took time.Duration) probe.Result {
	r := probe.Result{Probe: "heater", Location: "cellar", Scheduled: at, Start: at, Class: c, Target: "mqtt://h"}
	if c == probe.OK {
		r.Spans = []probe.Span{{Phase: probe.Delivery, Took: took}, {Phase: probe.Total, Took: took}}
		r.Values = map[string]float64{"payload.t": 21}
	}
	return r
}

func TestConditions(t *testing.T) {
	s := &subject{name: "heater", recent: map[string][]probe.Result{}, seen: noon}
	var past series.Figures
	for i := range 10 {
		c := probe.OK
		if i >= 7 {
			c = probe.FailTimeout
		}
		r := result(noon.Add(time.Duration(i)*time.Minute), c, time.Duration(i+1)*100*time.Millisecond)
		s.add(&r)
		past.Add(&r)
		r.Location = "attic"
		r.Class = probe.OK
		s.add(&r)
	}
	now := noon.Add(15 * time.Minute)
	history := func(name string, from, to time.Time) (series.Figures, error) {
		if name != "heater" || !to.Equal(now) {
			return past, errors.New("another one")
		}
		return past, nil
	}
	for when, want := range map[string]bool{
		`failed(5) >= 3`:                             true,
		`failed(2) >= 3`:                             false,
		`failed_as("timeout", 5) == 3`:               true,
		`failed_as("dns", 5) > 0`:                    false,
		`failing_locations(2, 5) == 1`:               true,
		`failing_locations(2, 5) >= 2`:               false,
		`percentile(50, "delivery", 10m) > 300ms`:    true,
		`percentile(50, "delivery", 10m) > 500ms`:    false,
		`mean("delivery", 1h) between_is_no_word`:    false,
		`availability(1h) < 99.5 && errors(1h) >= 3`: true,
		`silence() > 5m`:                             true,
		`silence() > 7m`:                             false,
		`last("delivery") > 1h`:                      false,
		`certificate_days < 14`:                      false,
		`value("payload.t") < 15`:                    false,
		`value("payload.t") == 21`:                   true,
		`percentile(95, "delivery", 5m) > 2 * percentile(50, "delivery", 24h)`: false,
	} {
		r := Rule{Name: "r", When: when}
		if err := r.Compile(); err != nil {
			if !strings.Contains(when, "no_word") {
				t.Errorf("%s: %v", when, err)
			}
			continue
		}
		var why cause
		s.now = now
		got, err := r.condition.Holds(s.facts(history, &why))
		if err != nil || why.err != nil || got != want {
			t.Errorf("%s: got %v, %v, %v", when, got, err, why.err)
		}
	}
	for _, when := range []string{
		`failed(0) > 1`, `failed(101) > 1`, `failed_as("lunch", 3) > 1`, `percentile(95, "lunch", 1h) > 1s`,
		`failed("x") > 1`, `failed(3)`, `delivery > 1s`, ``,
	} {
		if (&Rule{Name: "r", When: when}).Compile() == nil {
			t.Errorf("%q is taken", when)
		}
	}
}

// fakeNotifier is a receiver that records its messages.
type fakeNotifier struct {
	mu    sync.Mutex
	fail  int // the number of attempts that fail
	tried int
	got   []string
	text  string // of the last messages
}

func (p *fakeNotifier) Send(_ context.Context, ms []Message) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.tried++
	if p.tried <= p.fail {
		return errors.New("the line is down")
	}
	for _, m := range ms {
		p.got = append(p.got, m.State+" "+m.Rule)
	}
	p.text = Body(ms)
	return nil
}

func TestEngine(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		quiet := slog.New(slog.DiscardHandler)
		broken := &fakeNotifier{fail: 1 << 30}
		well := &fakeNotifier{fail: 2}
		down := &Rule{
			Name: "down", When: "failed(3) >= 2", To: []string{"broken", "well"},
		}
		gone := &Rule{Name: "silent", When: "silence() > 5m", To: []string{"well"}}
		for _, r := range []*Rule{down, gone} {
			if err := r.Compile(); err != nil {
				t.Fatal(err)
			}
		}
		plan := Plan{
			Rules: []*Rule{down, gone}, Notifiers: map[string]Route{"broken": {Way: broken}, "well": {Way: well}},
			Probes: map[string]map[string]string{"heater": nil}, About: map[string]string{"heater": "it warms the cellar"},
		}
		o := Options{
			Past: func(string, time.Time, time.Time) (series.Figures, error) { return series.Figures{}, nil },
			File: filepath.Join(dir, "alerts.json"), Logger: quiet,
		}
		e, err := New(plan, o)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		var run sync.WaitGroup
		run.Go(func() { e.Run(ctx) })
		see := func(cs ...probe.Class) {
			for _, c := range cs {
				e.Evaluate([]probe.Result{result(time.Now(), c, time.Millisecond)})
				time.Sleep(10 * time.Second)
			}
		}
		see(probe.OK, probe.FailTimeout, probe.FailTimeout, probe.OK, probe.OK)
		time.Sleep(10 * time.Minute) // and silence
		well.mu.Lock()
		if got := strings.Join(well.got, ", "); got != "firing down, resolved down, firing silent" {
			t.Errorf("they were told %q", got)
		}
		if !strings.Contains(well.text, "\nheater: it warms the cellar\nsince ") {
			t.Errorf("they read\n%s", well.text)
		}
		well.mu.Unlock()
		if all := e.Alerts(); len(all) != 1 || all[0].Rule != "silent" {
			t.Errorf("alerts are %+v", all)
		}
		again := 0
		for _, d := range e.Deliveries() {
			if d.Way == "broken" && d.Again && d.Attempts > 2 {
				again++
			}
		}
		if again != 1 {
			t.Errorf("deliveries are %+v", e.Deliveries())
		}
		cancel()
		run.Wait()

		// A restart does not repeat notifications.
		if e, err = New(plan, o); err != nil {
			t.Fatal(err)
		}
		if all := e.Alerts(); len(all) != 1 || !all[0].Firing() {
			t.Errorf("after a restart alerts are %+v", all)
		}
	})
}

func TestObjective(t *testing.T) {
	r := ObjectiveRule("budget", ProbeObjective{Objective: slo.Objective{Goal: 99, Window: 30 * 24 * time.Hour}}, nil, []string{"well"})
	if err := r.Compile(); err != nil {
		t.Fatal(err)
	}
	var bad uint64
	p := &fakeNotifier{}
	e, err := New(Plan{
		Rules: []*Rule{r}, Notifiers: map[string]Route{"well": {Way: p}}, Probes: map[string]map[string]string{"heater": nil},
	}, Options{
		Past: func(string, time.Time, time.Time) (series.Figures, error) {
			f := series.Figures{Runs: 100}
			f.Failed[probe.FailTimeout] = bad
			return f, nil
		}, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	e.EvaluateAll(noon)
	if len(e.Alerts()) != 0 {
		t.Errorf("alerts are %+v", e.Alerts())
	}
	bad = 30
	e.EvaluateAll(noon)
	if all := e.Alerts(); len(all) != 1 || all[0].Severity != "critical" {
		t.Errorf("alerts are %+v", all)
	}
	all, err := e.Objectives(noon)
	if err != nil || len(all) != 1 || all[0].Probe != "heater" || all[0].Met || math.Abs(all[0].Good-70) > 1e-9 ||
		math.Abs(all[0].Left+2900) > 1e-6 || math.Abs(all[0].Burn-30) > 1e-6 {
		t.Errorf("objectives are %+v, %v", all, err)
	}
}

// TestLatencyObjective checks that a run counts as good if it completes the phase in time.
func TestLatencyObjective(t *testing.T) {
	var f series.Figures
	for i := range 100 {
		r := result(noon, probe.OK, 100*time.Millisecond)
		switch {
		case i < 4: // too slow
			r = result(noon, probe.OK, 400*time.Millisecond)
		case i < 10:
			r = result(noon, probe.FailTimeout, 0)
		case i < 30:
			r.Excluded = "maintenance"
		case i < 35:
			r = result(noon, probe.FailTimeout, 0)
			r.Excluded = "maintenance"
		}
		f.Add(&r)
	}
	a := ProbeObjective{Phase: probe.Delivery, Within: 300 * time.Millisecond}
	if c := a.counts(&f); c != (slo.Counts{Runs: 75, Bad: 10}) {
		t.Errorf("within 300 ms: %+v", c)
	}
	a.Within = time.Second
	if c := a.counts(&f); c != (slo.Counts{Runs: 75, Bad: 6}) {
		t.Errorf("within 1 s: got %+v, want 75 runs and 6 bad", c)
	}
	a.Within = 0
	if c := a.counts(&f); c != (slo.Counts{Runs: 75, Bad: 6}) {
		t.Errorf("availability: got %+v, want 75 runs and 6 bad", c)
	}
}

func messages() []Message {
	last := result(noon, probe.FailTimeout, 0)
	last.Message = "PUBACK did not arrive within 5s"
	last.Hint = "is it there?"
	a := Alert{Key: Key{"down", "heater"}, Severity: "critical", Since: noon, Fired: noon}
	return []Message{
		{State: Firing, Alert: a, At: noon, Summary: "the heater is silent", Last: &last, Labels: map[string]string{"house": "1"}},
	}
}

func TestWaysOverHTTP(t *testing.T) {
	type call struct {
		header http.Header
		body   string
		path   string
	}
	var calls []call
	answer := http.StatusOK
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		b, _ := io.ReadAll(r.Body)
		calls = append(calls, call{r.Header, string(b), r.URL.Path})
		w.WriteHeader(answer)
	}))
	defer s.Close()
	place := secret.Place{Getenv: func(name string) string { return map[string]string{"HOOK": s.URL + "/hook"}[name] }}
	for _, x := range []struct {
		name string
		o    interface {
			Open(secret.Place) (Notifier, error)
		}
		path string
		want []string
	}{
		{
			"webhook", Webhook{URL: secret.Value{Env: "HOOK"}, Secret: secret.Value{Text: "k"}}, "/hook",
			[]string{`"title":"CRITICAL: heater (down): PUBACK did not arrive within 5s"`, `"state":"firing"`, `"class":"timeout"`},
		},
		{
			"template", Webhook{URL: secret.Value{Text: s.URL}, Template: `{{range .Messages}}{{.Probe}} {{json .Summary}}{{end}}`},
			"/", []string{`heater "the heater is silent"`},
		},
		{
			"slack", Slack{URL: secret.Value{Text: s.URL}}, "/", []string{
				`{"text":"*CRITICAL: heater (down): PUBACK did not arrive within 5s*\nCRITICAL: heater (down)\nthe heater is silent\n`,
			},
		},
		{
			"ntfy", Ntfy{URL: secret.Value{Text: s.URL + "/kitchen"}, Token: secret.Value{Text: "t"}}, "/kitchen",
			[]string{"\ncause: PUBACK did not arrive within 5s\nserver: mqtt://h, seen from cellar\ntry: is it there?"},
		},
		{
			"pagerduty", PagerDuty{Key: secret.Value{Text: "key"}, URL: s.URL}, "/",
			[]string{`"routing_key":"key"`, `"event_action":"trigger"`, `"dedup_key":"myelin/down/heater"`},
		},
		{
			"alertmanager", Alertmanager{URL: secret.Value{Text: s.URL + "/"}}, "/api/v2/alerts",
			[]string{`"alertname":"down"`, `"house":"1"`, `"startsAt":"2026-12-17T12:00:00Z"`},
		},
	} {
		w, err := x.o.Open(place)
		if err != nil {
			t.Errorf("%s: %v", x.name, err)
			continue
		}
		calls = nil
		answer = http.StatusOK
		if err := w.Send(t.Context(), messages()); err != nil || len(calls) != 1 {
			t.Errorf("%s: %v, %d calls", x.name, err, len(calls))
			continue
		}
		for _, want := range x.want {
			if !strings.Contains(calls[0].body, want) || calls[0].path != x.path {
				t.Errorf("%s: %s has no %s:\n%s", x.name, calls[0].path, want, calls[0].body)
			}
		}
		if x.name == "webhook" {
			h := hmac.New(sha256.New, []byte("k"))
			h.Write([]byte(calls[0].body))
			if got := calls[0].header.Get("X-Myelin-Signature"); got != "sha256="+hex.EncodeToString(h.Sum(nil)) {
				t.Errorf("the signature is %q", got)
			}
		}
		answer = http.StatusBadGateway
		if err := w.Send(t.Context(), messages()); err == nil || errors.As(err, new(permanent)) || strings.Contains(err.Error(), "/hook") {
			t.Errorf("%s: for a 502: %v", x.name, err)
		}
		answer = http.StatusForbidden
		if err := w.Send(t.Context(), messages()); !errors.As(err, new(permanent)) {
			t.Errorf("%s: for a 403: %v", x.name, err)
		}
	}
	for _, o := range []interface {
		Open(secret.Place) (Notifier, error)
	}{
		Webhook{}, Webhook{URL: secret.Value{Env: "NONE"}}, Webhook{URL: secret.Value{File: "none"}},
		Webhook{URL: secret.Value{Text: s.URL}, Template: "{{"}, PagerDuty{}, Ntfy{}, Alertmanager{},
		Email{Server: "x"}, Email{Server: "x:25", From: "a@b"}, Email{Server: "x:25", From: "a@b", To: []string{"nobody"}},
		MQTT{}, MQTT{URL: "mqtt://x", Topic: "a/#"}, Command{}, Command{Run: []string{"no-such-program"}},
	} {
		if _, err := o.Open(place); err == nil {
			t.Errorf("%+v is taken", o)
		}
	}
}

func TestCommand(t *testing.T) {
	file := filepath.Join(t.TempDir(), "out")
	w, err := Command{
		Run: []string{"sh", "-c", `cat > "$0"; echo "$MYELIN_ALERT_STATE $MYELIN_ALERT_TITLE" >&2; exit 3`, file},
	}.Open(secret.Place{})
	if err != nil {
		need.Lack(t, "there is no shell:", err)
	}
	if err := w.Send(t.Context(), messages()); err == nil ||
		!strings.Contains(err.Error(), "exit status 3: firing CRITICAL: heater (down)") {
		t.Errorf("got %v", err)
	}
	b, err := (secret.Place{}).Find(secret.Value{File: file})
	var x payload
	if err != nil || json.Unmarshal([]byte(b), &x) != nil || len(x.Messages) != 1 {
		t.Errorf("it was told %s, %v", b, err)
	}
}
