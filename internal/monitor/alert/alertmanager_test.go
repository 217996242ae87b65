package alert

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/secret"
)

// alertmanagerServer keeps alerts as Alertmanager does: by their labels, until they end.
type alertmanagerServer struct {
	ends  map[string]time.Time // by probe and severity
	calls int
}

func (s *alertmanagerServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var all []struct {
		Labels           map[string]string
		StartsAt, EndsAt time.Time
	}
	if err := json.NewDecoder(r.Body).Decode(&all); err != nil || r.URL.Path != "/api/v2/alerts" {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	s.calls++
	for _, a := range all {
		if a.Labels["alertname"] == "" || a.EndsAt.Before(a.StartsAt) {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		s.ends[a.Labels["probe"]+" "+a.Labels["severity"]] = a.EndsAt
	}
}

// firing returns the alerts that still fire after a period without updates.
func (s *alertmanagerServer) firing(after time.Duration) string {
	var all []string
	for _, k := range slices.Sorted(maps.Keys(s.ends)) {
		if s.ends[k].After(time.Now().Add(after)) {
			all = append(all, k)
		}
	}
	return strings.Join(all, ", ")
}

func TestAlertmanager(t *testing.T) {
	s := &alertmanagerServer{ends: map[string]time.Time{}}
	web := httptest.NewServer(s)
	defer web.Close()
	w := open(t, Alertmanager{URL: secret.Value{Text: web.URL}}).(Repeater)
	now := time.Now()
	message := func(state, severity, before string) Message {
		m := messages()[0]
		m.State, m.Severity, m.SeverityBefore, m.Since, m.At = state, severity, before, now.Add(-time.Hour), now.Add(-10*time.Minute)
		return m
	}
	send := func(want string, ms ...Message) {
		t.Helper()
		if err := w.Send(t.Context(), ms); err != nil {
			t.Fatal(err)
		}
		if got := s.firing(0); got != want {
			t.Errorf("it has %q, want %q", got, want)
		}
	}
	// The message is from ten minutes ago: it could not be delivered before.
	send("heater warning", message(Firing, "warning", ""))
	if got := s.firing(10 * time.Minute); got != "" {
		t.Errorf("without the monitor %q stands on", got)
	}
	send("heater critical", message(Firing, "critical", "warning"))
	// Its severity dropped without a message before it ended.
	send("", message(Resolved, "warning", "critical"))

	// For a while, a restarted server is also sent the resolved alerts.
	clear(s.ends)
	if err := w.RepeatEnds(t.Context()); err != nil || len(s.ends) == 0 || s.firing(0) != "" {
		t.Errorf("it knows %v, %v", s.ends, err)
	}
	if err := w.Send(t.Context(), []Message{message(Standing, "critical", "")}); err != nil || s.firing(0) != "heater critical" {
		t.Errorf("it has %q, %v", s.firing(0), err)
	}
	// An alert that ended before it could be sent is resolved.
	send("", message(Firing, "critical", ""), message(Resolved, "critical", "critical"))
	w.(*Alertmanager).ended = nil
	s.calls = 0
	if err := w.RepeatEnds(t.Context()); err != nil || s.calls != 0 {
		t.Errorf("%d calls about nothing, %v", s.calls, err)
	}
}

// repeated is a receiver whose alerts must be resent regularly.
type repeated struct {
	summaryNotifier
	batch []string
	stand []string
}

func (r *repeated) limits() trackerLimits { return new(Alertmanager).limits() }

func (r *repeated) Send(ctx context.Context, ms []Message) error {
	if ms[0].State != Standing {
		return r.summaryNotifier.Send(ctx, ms)
	}
	for _, m := range ms {
		r.batch = append(r.batch, m.Probe+" "+m.Severity)
	}
	return nil
}

func (r *repeated) RepeatEnds(context.Context) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stand = append(r.stand, strings.Join(r.batch, ", "))
	r.batch = nil
	return nil
}

func TestFiringAlertsAreRepeated(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		r := &repeated{}
		w := newWorld(t, dir, Plan{Rules: []*Rule{down("ops")}, Probes: houses(), Notifiers: map[string]Route{"ops": {Way: r}}})
		defer func() { w.stop() }()
		last := func() string {
			r.mu.Lock()
			defer r.mu.Unlock()
			all := r.stand
			r.stand = nil
			return fmt.Sprintf("%d times, %s", len(all), all[len(all)-1])
		}
		w.fails("a1")
		time.Sleep(10*time.Minute + time.Second)
		if got := last(); got != "11 times, a1 critical" {
			t.Errorf("while it fires: %s", got)
		}
		if _, err := w.e.Silence(Silence{Until: time.Now().Add(time.Hour)}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Minute)
		if got := last(); got != "5 times, a1 critical" {
			t.Errorf("a silence ends no alert: %s", got)
		}
		w.stop()
		w.start()
		time.Sleep(time.Second)
		if got := last(); got != "1 times, a1 critical" {
			t.Errorf("after a restart: %s", got)
		}
		w.works("a1")
		time.Sleep(time.Minute)
		if got := last(); got != "1 times, " {
			t.Errorf("when it is over: %s", got)
		}
		if got := r.take(); got != "firing a1; resolved a1" {
			t.Errorf("the messages are %s", got)
		}
	})
}

// labelKeeper is a Repeater that keeps the labels of its last message.
type labelKeeper struct {
	Alertmanager
	labels map[string]string
}

func (k *labelKeeper) Send(_ context.Context, ms []Message) error {
	k.labels = labelsOf(&ms[0], ms[0].Severity)
	return nil
}

func TestEachSpellOfAHazardHasItsOwnLastingLabels(t *testing.T) {
	x := &sender{ledgers: map[Key]ledger{}}
	var before map[string]string
	for minute := range 2 {
		smoke := alarm("hall", "smoke")
		smoke.Since = time.Unix(60*int64(minute), 0)
		m := aboutValues(Firing, smoke)
		m.PerDevice = true
		s := step{report: reportsOf(&m)[0], of: &m}
		var repeated labelKeeper
		if err := new(senders).repeatSteps(t.Context(), x, &repeated, "x", []step{s}); err != nil {
			t.Fatal(err)
		}
		l := x.ledger(m.Key)
		queued := l.message(s)
		if got := labelsOf(&queued, m.Severity); !maps.Equal(got, repeated.labels) || maps.Equal(got, before) {
			t.Errorf("got the labels %v, want those of the repetition, %v, and not those of the spell before", got, repeated.labels)
		}
		before = repeated.labels
		s.resolves = true
		l.record(s, "x")
	}
}

func TestAnIncidentKeepsItsLabelsAndAHazardLasts(t *testing.T) {
	m := aboutValues(Firing, alarm("cellar", "water_leak"))
	m.PerDevice = true
	m.At = time.Now()
	s := step{report: reportsOf(&m)[0], of: &m}
	for want, l := range map[string]ledger{"leak leak": {}, "value water_leak": {s.id: {Stamp: "of an earlier release"}}} {
		l.record(s, "x")
		sent := l.message(s)
		if labels := labelsOf(&sent, "critical"); labels["alertname"]+" "+labels["hazard"] != want {
			t.Errorf("got the labels %v, want the name and hazard %s", labels, want)
		}
	}

	server := &alertmanagerServer{ends: map[string]time.Time{}}
	web := httptest.NewServer(server)
	defer web.Close()
	end := step{report: report{id: s.id}, of: &m, resolves: true}
	m.State = Resolved
	manager := open(t, Alertmanager{URL: secret.Value{Text: web.URL}})
	if err := manager.Send(t.Context(), []Message{ledger{}.message(end)}); err != nil {
		t.Fatal(err)
	}
	if server.firing(5*time.Minute) == "" || server.firing(hazardLifetime) != "" {
		t.Errorf("a short hazard ends at %v, want it to fire for %v", server.ends, hazardLifetime)
	}
}
