package alert

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// pager tracks incidents by their keys, with the limits of PagerDuty.
type pager struct {
	mu     sync.Mutex
	refuse func(key string) error
	open   map[string]string // titles by key
	events []string
	times  []time.Time
}

func (p *pager) limits() trackerLimits { return new(PagerDuty).limits() }

func (p *pager) Send(_ context.Context, ms []Message) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, m := range ms {
		key := strings.TrimPrefix(dedupKey(m.Key, m.incident), "myelin/"+m.Rule+"/")
		p.times = append(p.times, time.Now())
		if p.refuse != nil && p.refuse(key) != nil {
			return p.refuse(key)
		}
		if m.over() {
			p.events = append(p.events, "-"+key)
			delete(p.open, key)
		} else {
			p.events = append(p.events, "+"+key)
			p.open[key] = Title([]Message{m})
		}
	}
	return nil
}

func (p *pager) refuses(f func(key string) error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.refuse = f
}

// after waits, and returns the events since the last call.
func (p *pager) after(d time.Duration) []string {
	time.Sleep(d)
	synctest.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	events := p.events
	p.events = nil
	return events
}

func (p *pager) expect(t *testing.T, when string, want ...string) {
	t.Helper()
	if got := p.after(15 * time.Second); !slices.Equal(got, want) {
		t.Errorf("%s: got %q, want %q", when, got, want)
	}
}

func (p *pager) keys() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Sorted(maps.Keys(p.open))
}

// fleet is a world with the rule on values "r" and the probe "p", whose alerts go to one receiver.
type fleet struct{ *world }

func withFleet(t *testing.T, way Notifier, test func(*testing.T, fleet)) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		rule := down("ops")
		rule.Probes = []string{"p"}
		w := newWorld(t, dir, Plan{
			Rules: []*Rule{rule}, Probes: map[string]map[string]string{"r": nil, "p": nil}, Notifiers: map[string]Route{"ops": {Way: way}},
		})
		defer func() { w.stop() }()
		w.plan.Rules = append(w.plan.Rules, ValueRule("value", []string{"r"}, []string{"ops"}))
		w.e.SetPlan(w.plan)
		test(t, fleet{w})
	})
}

func withPager(t *testing.T, test func(*testing.T, fleet, *pager)) {
	p := &pager{open: map[string]string{}}
	withFleet(t, p, func(t *testing.T, w fleet) { test(t, w, p) })
}

// finds evaluates a run of the rule with the given matches, newest first.
func (w fleet) finds(matches ...probe.Match) { w.e.Evaluate([]probe.Result{finding(matches)}) }

// finding returns a run of the rule. The engine keeps it, so it gets a copy of the matches.
func finding(matches []probe.Match) probe.Result {
	matches = slices.Clone(matches)
	f := &probe.Finding{Severity: "critical", Seen: true, Fingerprint: fmt.Sprint(len(matches), matches[:min(len(matches), 3)])}
	devices := map[string]bool{}
	for _, x := range matches {
		devices[x.Device] = true
	}
	f.Devices = len(devices)
	listed := min(len(matches), probe.MaxListed)
	f.Matches = matches[:listed]
	return probe.Result{Probe: "r", Start: time.Now(), Finding: f, Older: matches[listed:]}
}

// misses evaluates a run of the probe that misses the given devices.
func (w fleet) misses(devices ...string) {
	w.e.Evaluate([]probe.Result{{
		Probe: "p", Kind: "silence", Start: time.Now(), Class: probe.FailTimeout, Silent: devices, Values: map[string]float64{"devices": 9},
	}})
}

func (w fleet) silence(d time.Duration) {
	if _, err := w.e.Silence(Silence{Until: time.Now().Add(d)}); err != nil {
		w.t.Fatal(err)
	}
}

func freezers(n int) (all []probe.Match) {
	for i := range n {
		name := fmt.Sprint("freezer-", i)
		all = append(all, probe.Match{Device: name, Topic: "f/" + name, Field: "t", Value: "-4", Words: "t is -4", Since: morning(0)})
		all[i].Evidence = probe.Evidence{Name: "t", State: "-4"}
	}
	return all
}

var (
	cellarLeak = alarm("cellar", "water_leak")
	hallSmoke  = alarm("hall", "smoke")
)

const (
	cellarKey = "r?device=cellar&hazard=water_leak"
	hallKey   = "r?device=hall&hazard=smoke"
)

func unreachable(string) error { return errors.New("no connection") }

func TestEachHazardIsAnIncident(t *testing.T) {
	withPager(t, func(t *testing.T, w fleet, p *pager) {
		w.finds(cellarLeak)
		p.expect(t, "a leak", "+"+cellarKey)
		w.finds(hallSmoke, cellarLeak)
		p.expect(t, "and smoke", "+"+hallKey)
		if got, want := p.open[hallKey], "CRITICAL: hall: Smoke detected"; got != want {
			t.Errorf("the title is %q, want %q", got, want)
		}
		w.finds(alarm("hall", "gas"), hallSmoke, cellarLeak)
		p.expect(t, "a second hazard of one device", "+r?device=hall&hazard=gas")
		w.stop()
		w.start()
		w.finds(hallSmoke)
		p.expect(t, "after a restart", "-"+cellarKey, "-r?device=hall&hazard=gas")
		w.finds()
		p.expect(t, "at the end", "-"+hallKey)
		if got := w.e.senders.ledgers(); len(got) > 0 {
			t.Errorf("the ledgers still have %v", got)
		}
	})
}

func TestEachSilentDeviceIsAnIncident(t *testing.T) {
	withPager(t, func(t *testing.T, w fleet, p *pager) {
		w.misses("kitchen")
		p.expect(t, "one device", "+p?device=kitchen")
		w.misses("cellar", "kitchen")
		p.expect(t, "another", "+p?device=cellar")
		w.fails("p")
		time.Sleep(time.Second)
		w.fails("p")
		p.expect(t, "the probe cannot connect", "+p")
		w.misses("cellar")
		p.expect(t, "it connects again", "-p", "-p?device=kitchen")
		w.works("p")
		p.expect(t, "at the end", "-p?device=cellar")
	})
}

func TestIncidentsStayWithinTheLimits(t *testing.T) {
	withPager(t, func(t *testing.T, w fleet, p *pager) {
		warm := freezers(1000)
		w.finds(append(slices.Clone(warm), cellarLeak)...)
		if got := p.after(time.Minute); len(got) != 102 || got[0] != "+"+cellarKey || got[101] != "+r?devices=others" {
			t.Fatalf("got %d events, want the leak, 100 devices and the others: %.300q", len(got), got)
		}
		w.finds(append(warm[:900:900], cellarLeak)...) // those with an incident recover, which exhausts the rate limit
		p.after(11 * time.Second)
		w.finds(slices.Concat([]probe.Match{hallSmoke}, warm[:900], []probe.Match{cellarLeak})...)
		p.expect(t, "smoke while the others wait", "+"+hallKey)
		p.after(5 * time.Minute)
		if got := len(p.keys()); got != 103 {
			t.Errorf("%d incidents are open, want 103", got)
		}
		w.finds(warm[:2]...)
		p.after(5 * time.Minute)
		if got, want := p.keys(), []string{"r?device=freezer-0", "r?device=freezer-1"}; !slices.Equal(got, want) {
			t.Errorf("open are %q, want %q", got, want)
		}
		for i := range p.times[120:] {
			if d := p.times[i+120].Sub(p.times[i]); d < time.Minute {
				t.Fatalf("121 events within %v", d)
			}
		}
		if sent := w.e.Sent()["ops"]; sent.Again+sent.Lost > 0 {
			t.Errorf("waiting for the rate limit counts as a failure: %+v", sent)
		}
	})
}

func TestHazardsHaveNoLimit(t *testing.T) {
	withPager(t, func(t *testing.T, w fleet, p *pager) {
		var all []probe.Match
		for i := range 300 {
			all = append(all, alarm(fmt.Sprint("room-", i), "smoke"))
		}
		w.finds(all...)
		before := p.after(30 * time.Second)
		w.stop()
		w.start()
		if got := len(before) + len(p.after(5*time.Minute)); got != 300 || len(p.keys()) != 300 {
			t.Errorf("%d events opened %d incidents, want 300 of each", got, len(p.keys()))
		}
	})
}

func TestRemovedReceiverResolvesEveryIncident(t *testing.T) {
	for _, isRenamed := range []bool{false, true} {
		withPager(t, func(t *testing.T, w fleet, p *pager) {
			w.finds(freezers(100)...)
			p.after(15 * time.Second)
			next := Plan{Probes: w.plan.Probes, Rules: []*Rule{ValueRule("value", []string{"r"}, nil)}}
			want := 0
			if isRenamed { // the old receiver must not resolve what the new one has opened
				next.Notifiers = map[string]Route{"new": {Way: p}}
				next.Rules[0].To = []string{"new"}
				want = 100
			}
			w.e.SetPlan(next)
			w.finds(freezers(100)...)
			p.after(5 * time.Minute)
			if got := len(p.keys()); got != want {
				t.Errorf("renamed %v: %d incidents are open, want %d", isRenamed, got, want)
			}
		})
	}
}

func TestIncidentThatEndsDuringAnOutage(t *testing.T) {
	withPager(t, func(t *testing.T, w fleet, p *pager) {
		p.refuses(unreachable)
		w.finds(hallSmoke, cellarLeak)
		p.after(time.Minute)
		w.finds(cellarLeak)
		p.refuses(nil)
		if got, want := p.after(time.Hour), []string{"+" + cellarKey, "+" + hallKey, "-" + hallKey}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

// An agent of an earlier release sends only the listed matches.
func TestUnlistedDevicesShareAnIncident(t *testing.T) {
	withPager(t, func(t *testing.T, w fleet, p *pager) {
		warm := freezers(2)
		for i, want := range [][]string{{"+r?device=freezer-0", "+r?devices=others"}, {"+r?device=freezer-1", "+r?devices=others"}} {
			f := &probe.Finding{Severity: "critical", Devices: 30, Matches: warm[i : i+1], Fingerprint: fmt.Sprint(i)}
			w.e.Evaluate([]probe.Result{{Probe: "r", Start: time.Now(), Finding: f}})
			p.expect(t, "an incomplete list", want...)
		}
	})
}

func TestIncidentOfAnEarlierReleaseIsReplaced(t *testing.T) {
	withPager(t, func(t *testing.T, w fleet, p *pager) {
		w.finds(hallSmoke, cellarLeak)
		w.fails("p")
		p.after(time.Minute)
		w.stop()
		dropFromFile(t, w.o.File, "incidents", "spells")
		p.refuses(func(key string) error {
			if key == hallKey {
				return Permanent(errors.New("refused"))
			}
			return nil
		})
		w.start()
		w.finds(hallSmoke, cellarLeak)
		w.fails("p")
		p.expect(t, "one successor is refused", "+"+cellarKey)
		w.stop()
		p.refuses(nil)
		w.start()
		w.finds(hallSmoke, cellarLeak)
		p.expect(t, "both are open", "+"+hallKey, "+"+cellarKey, "-r")
		if got := p.after(2 * time.Hour); got != nil {
			t.Errorf("afterwards: got %q, want nothing", got)
		}
	})
}

// repeatingPager is a pager that needs repetitions.
type repeatingPager struct{ pager }

func (p *repeatingPager) limits() trackerLimits            { return new(Alertmanager).limits() }
func (p *repeatingPager) RepeatEnds(context.Context) error { return nil }

func TestRepetitionsKeepOpenIncidents(t *testing.T) {
	p := &repeatingPager{pager{open: map[string]string{}}}
	withFleet(t, p, func(t *testing.T, w fleet) {
		warm := freezers(300)
		w.finds(warm...)
		p.after(30 * time.Second)
		w.silence(time.Hour)
		w.finds(append([]probe.Match{hallSmoke}, warm...)...)
		if got := p.after(time.Minute); len(got) != 300 || slices.Contains(got, "+"+hallKey) {
			t.Errorf("in a silence: %d are repeated, want the 300 freezers", len(got))
		}
		w.stop()
		w.start()
		if got := p.after(time.Second); len(got) != 300 {
			t.Errorf("after a restart, before the first run: %d are repeated, want 300", len(got))
		}
	})
}
