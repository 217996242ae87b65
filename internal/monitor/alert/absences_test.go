package alert

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// recorder keeps the messages that it gets.
type recorder struct {
	mu  sync.Mutex
	all []Message
}

func (r *recorder) Send(_ context.Context, ms []Message) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all = append(r.all, ms...)
	return nil
}

func (r *recorder) take() []Message {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := r.all
	r.all = nil
	return all
}

// TestInvariantsOfAbsences plays the invariants 8 and 10 of TestInvariants with a watch, and with a probe of the kind
// online. Devices leave and return, also while their alert is about to end.
func TestInvariantsOfAbsences(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+8; seed++ {
		got := new(recorder)
		withFleet(t, got, func(t *testing.T, w fleet) {
			w.plan.Rules[0].KeepFiringFor = time.Minute
			s := absences{fleet: w, random: rand.New(rand.NewPCG(seed, 3)), away: map[string]time.Time{}, last: map[string]probe.Match{}}
			s.isWatch = seed%2 == 0
			for step := range 100 {
				time.Sleep(10 * time.Second)
				s.run(step >= 80)
				for _, m := range got.take() {
					s.check(m)
				}
			}
			if len(s.last) > 0 || s.ended == 0 {
				t.Errorf("seed %d: %d alerts have ended, and these ends were never sent: %v", seed, s.ended, s.last)
			}
		})
	}
}

// absences is the truth about the missing devices of the probe p.
type absences struct {
	fleet
	random  *rand.Rand
	isWatch bool
	away    map[string]time.Time
	last    map[string]probe.Match // the last end of each device, until it has been sent
	ended   int                    // alerts
}

func (s *absences) run(allReturn bool) {
	now := time.Now().UTC()
	r := probe.Result{Probe: "p", Kind: "online", Start: now, Values: map[string]float64{"devices": 3}}
	for i := range 3 {
		name := fmt.Sprint("d", i)
		since, isAway := s.away[name]
		switch turns := s.random.IntN(6) == 0; {
		case isAway && (allReturn || (turns && now.Sub(since) > time.Minute)):
			delete(s.away, name)
			s.last[name] = probe.Match{Device: name, Since: since}.Ending(probe.Recovered, "", now.Add(-3*time.Second))
			r.Ended = append(r.Ended, s.last[name])
		case !isAway && turns && !allReturn && (i == 0 || !s.isWatch):
			s.away[name] = now.Add(-2 * time.Second)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.away)) {
		r.Class = probe.FailAssertion
		r.Silent = append(r.Silent, name)
		r.SilentSince = append(r.SilentSince, s.away[name])
		if s.isWatch {
			r.Absence = &probe.Absence{Device: name, State: "offline", Since: s.away[name]}
		}
	}
	s.e.Evaluate([]probe.Result{r})
	for _, a := range s.e.Alerts() {
		if len(s.away) > 0 && a.Clear.IsZero() && !a.Start().Equal(slices.MinFunc(r.SilentSince, time.Time.Compare)) {
			s.t.Errorf("the alert starts at %v, and its devices have left at %v", a.Start(), s.away)
		}
	}
}

func (s *absences) check(m Message) {
	checkTimes(s.t, &m)
	for _, end := range m.Ended {
		if s.last[end.Device].Until.Equal(end.Until) {
			delete(s.last, end.Device)
		}
	}
	if m.over() {
		s.ended++
	}
}

// checkTimes checks that a message has the times of the spells that it names.
func checkTimes(t *testing.T, m *Message) {
	named := m.open
	if m.over() {
		named = m.ended
	}
	if len(named) == 0 {
		return
	}
	var starts, ends []time.Time
	for _, v := range named {
		starts = append(starts, v.Start.Since)
		if v.End != nil {
			ends = append(ends, v.End.Until)
		}
	}
	if first := slices.MinFunc(starts, time.Time.Compare); !m.Began.Equal(first) {
		t.Errorf("a message that is %s began at %v, and its first spell at %v", m.State, m.Began, first)
	}
	if m.State == Resolved && !m.Until.Equal(slices.MaxFunc(ends, time.Time.Compare)) {
		t.Errorf("an alert lasted until %v, and its spells until %v", m.Until, ends)
	}
}

func TestARecoveringDetectorIsNoNews(t *testing.T) {
	got := new(recorder)
	withFleet(t, got, func(t *testing.T, w fleet) {
		hall := alarm("hall", "smoke")
		cellar := alarm("cellar", "water_leak")
		w.finds(hall, cellar)
		time.Sleep(groupWait)
		got.take()
		cellar.Evidence = probe.Evidence{Name: "water_leak", State: "true", Hazard: "a leak", GoodAt: time.Now()}
		w.ends(probe.Recovered, []probe.Match{hall}, cellar)
		time.Sleep(time.Hour)
		ms := got.take()
		if len(ms) != 1 || ms[0].isUrgent() || !w.e.Recovering(&w.e.Alerts()[0]) {
			t.Fatalf("got %+v, want one message that is not urgent, about an alert that is recovering", ms)
		}
		wants(t, "the text", ms[0].Text(), "RECOVERING: hall: ")
		wants(t, "the phone", newNotice(ms, time.Now()).title, "hall no longer reports smoke")
	})
}
