package alert

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
)

// summaryNotifier is a receiver that records each message as "state probe, ...".
type summaryNotifier struct {
	mu   sync.Mutex
	down bool
	got  []string
	at   []time.Time
}

func (l *summaryNotifier) Send(_ context.Context, ms []Message) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.down {
		return errors.New("the line is down")
	}
	var all []string
	for _, m := range ms {
		all = append(all, m.State+" "+m.Probe)
	}
	l.got = append(l.got, strings.Join(all, ", "))
	l.at = append(l.at, time.Now())
	return nil
}

func (l *summaryNotifier) setDown(down bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.down = down
}

// take returns the messages since the last call.
func (l *summaryNotifier) take() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := strings.Join(l.got, "; ")
	l.got = nil
	return all
}

// world is a running engine in a synctest bubble.
type world struct {
	t      *testing.T
	plan   Plan
	o      Options
	e      *Engine
	cancel context.CancelFunc
	run    sync.WaitGroup
}

func newWorld(t *testing.T, dir string, p Plan) *world {
	for _, r := range p.Rules {
		if err := r.Compile(); err != nil {
			t.Fatal(err)
		}
	}
	w := &world{t: t, plan: p, o: Options{
		Past: func(string, time.Time, time.Time) (series.Figures, error) { return series.Figures{}, nil },
		File: filepath.Join(dir, "alerts.json"), Logger: slog.New(slog.DiscardHandler),
	}}
	w.start()
	return w
}

func (w *world) start() {
	w.t.Helper()
	e, err := New(w.plan, w.o)
	if err != nil {
		w.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(w.t.Context())
	w.e = e
	w.cancel = cancel
	w.run.Go(func() { e.Run(ctx) })
}

func (w *world) stop() {
	w.cancel()
	w.run.Wait()
}

// fails makes the last run of the probes fail, and works makes it succeed.
func (w *world) fails(names ...string) { w.see(probe.FailTimeout, names) }
func (w *world) works(names ...string) { w.see(probe.OK, names) }

func (w *world) see(c probe.Class, names []string) {
	for _, name := range names {
		r := result(time.Now(), c, time.Millisecond)
		r.Probe = name
		r.Scheduled = r.Start
		w.e.Evaluate([]probe.Result{r})
	}
}

func down(to ...string) *Rule { return &Rule{Name: "down", When: "!ok", To: to} }

// Two houses with two heaters each.
func houses() map[string]map[string]string {
	return map[string]map[string]string{"a1": {"house": "a"}, "a2": {"house": "a"}, "b1": {"house": "b"}, "b2": {"house": "b"}}
}

func TestOneMessagePerGroup(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		l := &summaryNotifier{}
		w := newWorld(t, dir, Plan{Rules: []*Rule{down("ops")}, Probes: houses(), Notifiers: map[string]Route{
			"ops": {Way: l, Grouping: Grouping{By: []string{"house"}, Wait: 30 * time.Second, Interval: 5 * time.Minute}},
		}})
		defer w.stop()
		begin := time.Now()
		w.fails("a1")
		time.Sleep(20 * time.Second)
		w.fails("a2", "b1")
		time.Sleep(40 * time.Second)
		if got := l.take(); got != "firing a1, firing a2; firing b1" {
			t.Errorf("at first: %s", got)
		}
		if d := l.at[0].Sub(begin); d != 30*time.Second {
			t.Errorf("the first message comes after %v", d)
		}
		// A new alert waits for the end of the interval, and is sent with those that still fire.
		w.fails("b2")
		w.works("a1")
		time.Sleep(3 * time.Minute)
		if got := l.take(); got != "" {
			t.Errorf("within the interval: %s", got)
		}
		time.Sleep(2 * time.Minute)
		if got := l.take(); got != "resolved a1, standing a2; firing b2, standing b1" {
			t.Errorf("after the interval: %s", got)
		}
		if d := l.at[2].Sub(l.at[0]); d != 5*time.Minute {
			t.Errorf("the second message comes %v after the first", d)
		}
		// A resolved group starts afresh.
		w.works("a2")
		time.Sleep(5 * time.Minute)
		w.fails("a2")
		time.Sleep(31 * time.Second)
		if got := l.take(); got != "resolved a2; firing a2" {
			t.Errorf("at last: %s", got)
		}
	})
}

func TestUndeliveredMessagesSurviveReloadAndRestart(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		l := &summaryNotifier{down: true}
		gone := &summaryNotifier{down: true}
		w := newWorld(t, dir, Plan{
			Rules: []*Rule{down("ops", "old")}, Probes: houses(), Notifiers: map[string]Route{"ops": {Way: l}, "old": {Way: gone}},
		})
		w.fails("a1")
		time.Sleep(time.Minute) // several attempts
		next := &summaryNotifier{down: true}
		w.plan.Rules = []*Rule{down("ops")}
		w.plan.Notifiers = map[string]Route{"ops": {Way: next}}
		if err := w.plan.Rules[0].Compile(); err != nil {
			t.Fatal(err)
		}
		w.e.SetPlan(w.plan)
		time.Sleep(time.Hour) // one attempt more would not be enough
		next.setDown(false)
		time.Sleep(11 * time.Minute) // the longest pause, and more
		if got := next.take() + l.take() + gone.take(); got != "firing a1" {
			t.Errorf("after a reload: %q", got)
		}
		next.setDown(true)
		w.works("a1")
		time.Sleep(time.Minute)
		w.stop()
		next.setDown(false)
		w.start()
		time.Sleep(time.Minute)
		if got := next.take(); got != "resolved a1" {
			t.Errorf("after a restart: %q", got)
		}
		w.stop()
	})
}

func TestSilences(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		l := &summaryNotifier{}
		w := newWorld(t, dir, Plan{Rules: []*Rule{down("ops")}, Probes: houses(), Notifiers: map[string]Route{"ops": {Way: l}}})
		now := time.Now()
		for _, x := range []Silence{
			{Until: now.Add(time.Hour), Probes: []string{"c*"}}, {Until: now.Add(time.Hour), Alerts: []string{"dwn"}},
			{Until: now.Add(time.Hour), Labels: map[string]string{"house": "c"}}, {Probes: []string{"a1"}},
		} {
			if _, err := w.e.Silence(x); err == nil {
				t.Errorf("%+v is taken", x)
			}
		}
		house, err := w.e.Silence(Silence{Labels: map[string]string{"house": "a"}, Until: now.Add(time.Hour), Who: "bea", Why: "new pipes"})
		if err != nil {
			t.Fatal(err)
		}
		one, err := w.e.Silence(Silence{Probes: []string{"b1"}, Until: now.Add(24 * time.Hour)})
		if err != nil || one.ID == house.ID {
			t.Fatal(one, err)
		}
		w.stop() // both outlive the program
		w.start()
		if all := w.e.Silences(); len(all) != 2 || all[0].Who != "bea" || all[0].Why != "new pipes" {
			t.Errorf("silences are %+v", all)
		}
		w.fails("a1", "b1", "b2")
		time.Sleep(time.Minute)
		if got := l.take(); got != "firing b2" {
			t.Errorf("with silences: %s", got)
		}
		if _, err := w.e.EndSilence(one.ID, "bea"); err != nil {
			t.Error(err)
		}
		if _, err := w.e.EndSilence(one.ID, "bea"); !errors.Is(err, ErrNoSilence) {
			t.Errorf("ended twice: %v", err)
		}
		time.Sleep(time.Minute)
		if got := l.take(); got != "firing b1" {
			t.Errorf("after one was ended: %s", got)
		}
		time.Sleep(time.Hour)
		if got := l.take(); got != "firing a1" || len(w.e.Silences()) != 0 {
			t.Errorf("after the other has ended: %s, %+v", got, w.e.Silences())
		}
		w.stop()
	})
}

// An inhibited alert is not sent while its cause fires.
func TestUnless(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		l := &summaryNotifier{}
		broker := &Rule{Name: "broker", When: "!ok", Probes: []string{"b1"}, To: []string{"ops"}}
		devices := &Rule{Name: "device", When: "!ok", Probes: []string{"a*"}, To: []string{"ops"}, Unless: []string{"broker"}}
		slow := &Rule{
			Name: "slow", When: "failed(2) >= 1", Probes: []string{"b*"}, To: []string{"ops"}, Unless: []string{"broker", "other"},
		}
		other := &Rule{Name: "other", When: "!ok", Probes: []string{"b2"}, To: []string{"ops"}}
		w := newWorld(t, dir, Plan{
			Rules: []*Rule{broker, other, devices, slow}, Probes: houses(), Notifiers: map[string]Route{"ops": {Way: l}},
		})
		defer w.stop()
		w.fails("b1", "a1", "a2")
		time.Sleep(time.Minute + time.Second) // between the evaluations of all rules
		if got := l.take(); got != "firing b1" {
			t.Errorf("while the broker is down: %s", got)
		}
		w.works("b1", "a2")
		time.Sleep(time.Minute)
		if got := l.take(); got != "resolved b1, firing b1; firing a1" {
			t.Errorf("when it is there again: %s", got)
		}
	})
}

func TestNoNotificationsDuringMaintenance(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		l := &summaryNotifier{}
		w := newWorld(t, dir, Plan{Rules: []*Rule{down("ops")}, Probes: houses(), Notifiers: map[string]Route{"ops": {Way: l}}})
		w.stop()
		end := time.Now().Add(10 * time.Minute)
		w.o.Quiet = func(name string, now time.Time) bool { return name != "b1" && now.Before(end) }
		w.start()
		defer w.stop()
		w.fails("a1", "a2", "b1")
		time.Sleep(5 * time.Minute)
		w.works("a2")
		time.Sleep(4 * time.Minute)
		if got := l.take(); got != "firing b1" {
			t.Errorf("during maintenance: %s", got)
		}
		time.Sleep(time.Minute)
		w.fails("a1")
		time.Sleep(time.Minute)
		if got := l.take(); got != "firing a1" {
			t.Errorf("after it: %s", got)
		}
	})
}

// An agent that is silent is noticed although others go on.
func TestSilenceOfOneLocation(t *testing.T) {
	s := &subject{name: "heater", recent: map[string][]probe.Result{}, seen: noon}
	for i := range 48 * 60 {
		r := result(noon.Add(time.Duration(i)*time.Minute), probe.OK, time.Millisecond)
		s.add(&r)
		if i < 10 {
			r.Location = "attic"
			s.add(&r)
		}
		now := r.Start
		want := time.Duration(max(0, i-9)) * time.Minute
		if want >= locationExpiry {
			want = 0
		}
		s.now = now
		if got := s.facts(nil, new(cause)).Silence(); got != want {
			t.Fatalf("after %d minutes it is silent for %v, want %v", i, got, want)
		}
	}
}
