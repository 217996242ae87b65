package monitor

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

const day = 24 * time.Hour

// lossSite plays the brokers and the catalog for the watches of some nodes, at a time of its own.
type lossSite struct {
	store.Catalog
	t         *testing.T
	now       time.Time
	sessions  map[string]broker.SessionInfo
	record    store.Record
	followers []func([]store.Record)
	waiting   store.Record // under waitingKey
	waiters   []func([]store.Record)
	watches   []*lossWatch
	// alerts has an entry for each time that a probe has begun to fail, or has changed its hint.
	alerts []string
	hints  map[string]string // of the failing probes
}

func newLossSite(t *testing.T, nodes ...string) *lossSite {
	s := &lossSite{t: t, now: time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC), sessions: map[string]broker.SessionInfo{}}
	s.start(nodes...)
	return s
}

// start replaces the watches, as a restart does.
func (s *lossSite) start(nodes ...string) {
	s.watches = nil
	s.followers = nil
	s.waiters = nil
	for _, node := range nodes {
		w := newLossWatch(node, slog.New(slog.DiscardHandler))
		w.sessions = s
		if err := w.follow(s); err != nil {
			s.t.Fatal(err)
		}
		s.watches = append(s.watches, w)
	}
}

func (s *lossSite) recordAt(key string) (*store.Record, *[]func([]store.Record)) {
	if key == waitingKey {
		return &s.waiting, &s.waiters
	}
	return &s.record, &s.followers
}

func (s *lossSite) Follow(key string, f func([]store.Record)) error {
	record, followers := s.recordAt(key)
	*followers = append(*followers, f)
	f([]store.Record{*record})
	return nil
}

func (s *lossSite) Change(_ context.Context, c store.Change) (uint64, error) {
	record, followers := s.recordAt(c.Edits[0].Key)
	if c.Edits[0].Expect != record.Version {
		return 0, store.ErrStale
	}
	*record = store.Record{Key: c.Edits[0].Key, Value: c.Edits[0].Value, Version: record.Version + 1}
	for _, f := range *followers {
		f([]store.Record{*record})
	}
	return record.Version, nil
}

func (s *lossSite) Session(id string) (broker.SessionInfo, bool) {
	info, ok := s.sessions[id]
	return info, ok
}

func (s *lossSite) SubscriptionsOf(id string, f func(broker.SubscriptionInfo) bool) error {
	if f(broker.SubscriptionInfo{Filter: "a"}) && id != "qos0" {
		f(broker.SubscriptionInfo{Filter: "b", Options: packet.SubOptions(1)})
	}
	return nil
}

// leave adds the session of a client that has just left, with a full queue.
func (s *lossSite) leave(id string) {
	s.sessions[id] = broker.SessionInfo{Expiry: 1 << 30, Since: s.now, Queued: 10_000}
}

// pass lets time pass in steps. In each step, every node counts a loss for each of the clients.
func (s *lossSite) pass(d, step time.Duration, losing ...string) {
	for end := s.now.Add(d); s.now.Before(end); {
		s.now = s.now.Add(step)
		for _, w := range s.watches {
			for _, id := range losing {
				if info := s.sessions[id]; !info.Connected || info.Node == w.node {
					w.note(id, broker.DropQueueFull)
				}
			}
			w.openReport(s.t.Context(), s.now)
			w.resolveReports(s.t.Context(), s.now)
		}
		s.runProbes()
	}
}

func (s *lossSite) runProbes() {
	hints := map[string]string{}
	for _, p := range s.watches[0].probes() {
		if err := s.watches[0].check(p.Part); err != nil {
			hints[p.Part] = fault.Of(err)[0].Hint
			if hints[p.Part] != s.hints[p.Part] {
				s.alerts = append(s.alerts, strings.TrimSuffix(err.Error(), " lost acknowledged messages (queue full)"))
			}
		}
	}
	s.hints = hints
}

func (s *lossSite) expect(failing int, alerts ...string) {
	s.t.Helper()
	if len(s.hints) != failing || !slices.Equal(s.alerts, alerts) {
		s.t.Fatalf("got %d failing probes and the alerts %q, want %d and %q", len(s.hints), s.alerts, failing, alerts)
	}
}

func TestAbandonedSessionAlertsOnce(t *testing.T) {
	nodes := []string{"a", "b", "c"}
	s := newLossSite(t, nodes...)
	s.leave("phone")
	s.pass(time.Hour, time.Minute, "phone")
	s.expect(1, "phone")

	s.start(nodes...)
	s.pass(10*day, time.Hour) // its topics are quiet
	s.pass(10*day, time.Hour, "phone")
	s.expect(1, "phone")
	if s.record.Version != 1 {
		t.Errorf("got %d writes, want 1", s.record.Version)
	}

	s.leave("backend")
	s.pass(lossTick, lossTick, "phone", "backend")
	s.expect(2, "phone", "backend")

	delete(s.sessions, "phone")
	delete(s.sessions, "backend")
	s.pass(time.Hour, time.Minute)
	s.expect(0, "phone", "backend")
	s.pass(reportMemory, time.Hour)
	if probes := s.watches[0].probes(); len(probes) > 0 {
		t.Errorf("got the probes %v, want none", probes)
	}
}

func TestStopDuringThePauseForgetsNoLoss(t *testing.T) {
	s := newLossSite(t, "")
	s.leave("phone")
	s.pass(lossTick, lossTick, "phone")
	s.leave("backend")
	s.pass(lossTick, lossTick, "backend")
	s.expect(1, "phone")
	ended, stop := context.WithCancel(t.Context())
	stop()
	s.watches[0].run(ended, s, func() {})
	s.start("")
	s.runProbes()
	s.expect(2, "phone", "backend")
}

func TestCrashDuringThePauseForgetsNoLoss(t *testing.T) {
	for _, survivors := range [][]string{{"a", "b"}, {"b"}} {
		s := newLossSite(t, "a", "b")
		s.leave("phone")
		s.pass(lossTick, lossTick, "phone")
		s.sessions["backend"] = broker.SessionInfo{Expiry: 1 << 30, Connected: true, Node: "a", Queued: 10_000}
		s.pass(3*lossTick, lossTick, "backend")
		s.start(survivors...)
		s.pass(lossTick, lossTick)
		s.expect(1, "phone")
		s.pass(firstPause, lossTick)
		s.expect(2, "phone", "backend")

		clear(s.sessions)
		s.pass(time.Hour, time.Minute)
		s.start(survivors...)
		s.pass(maxPause, time.Hour)
		s.expect(0, "phone", "backend")
		if s.waiting.Version != 2 {
			t.Errorf("got %d writes of the waiting losses, want 2", s.waiting.Version)
		}
	}
}

func TestReportEndsWithRecovery(t *testing.T) {
	for name, c := range map[string]struct {
		connected, leftAgain, losing bool
		queued, failing              int
	}{
		"has caught up":                    {connected: true, queued: 3},
		"has caught up and left":           {leftAgain: true, queued: 3},
		"is still behind":                  {connected: true, queued: 4000, failing: 1},
		"loses messages in bursts":         {connected: true, losing: true, failing: 1},
		"is offline, and its queue shrank": {failing: 1},
	} {
		t.Run(name, func(t *testing.T) {
			s := newLossSite(t, "a", "b")
			s.leave("backend")
			s.pass(time.Minute, lossTick, "backend")
			info := s.sessions["backend"]
			info.Queued = c.queued
			if c.connected {
				info.Connected = true
				info.Node = "b"
			}
			if c.leftAgain {
				info.Since = s.now
			}
			s.sessions["backend"] = info
			s.pass(5*time.Minute, time.Minute)
			s.expect(1, "backend") // long enough for the alert to fire
			if c.losing {
				s.pass(time.Hour, time.Minute, "backend")
			} else {
				s.pass(time.Hour, time.Minute)
			}
			s.expect(c.failing, "backend")
			if c.failing == 0 {
				s.leave("backend")
				s.pass(lossTick, lossTick, "backend")
				s.expect(1, "backend", "backend")
			}
		})
	}
}

func TestLossesWithoutGuaranteeRaiseNoAlert(t *testing.T) {
	s := newLossSite(t, "")
	s.leave("qos0")
	s.sessions["clean"] = broker.SessionInfo{Connected: true}
	s.pass(time.Hour, time.Minute, "qos0", "clean", "gone")
	s.expect(0)
}

func TestManySessionsShareAnAlert(t *testing.T) {
	s := newLossSite(t, "")
	var ids []string
	for i := range 3000 { // more than the record lists
		ids = append(ids, fmt.Sprintf("%04d%s", i, strings.Repeat("x", 300)))
		s.now = s.now.Add(time.Second)
		s.leave(ids[i])
	}
	s.pass(time.Hour, 20*time.Minute, ids...)
	s.start("")
	s.leave("backend")
	s.pass(time.Hour, 20*time.Minute, append(ids, "backend")...)
	if len(s.alerts) != 2 || !strings.HasPrefix(s.alerts[0], "2999x") || !strings.HasSuffix(s.alerts[0], " and 2995 more") {
		t.Fatalf("got %q, want one alert on all sessions that begins with the newest, and one on the backend", s.alerts)
	}
	s.expect(2, s.alerts[0], "backend")
	if got, limit := len(s.record.Value), maxListed+minListed; got > limit {
		t.Errorf("the record has %d bytes, want at most %d", got, limit)
	}
}

// TestSteadyAbandonment plays a program that leaves another session behind every 20 minutes, for two weeks.
func TestSteadyAbandonment(t *testing.T) {
	s := newLossSite(t, "")
	var ids []string
	for i := range 1000 {
		ids = append(ids, fmt.Sprint("app-", i))
		s.leave(ids[i])
		s.pass(20*time.Minute, 20*time.Minute, ids[i], ids[i/2], ids[0])
	}
	if len(s.alerts) > 100 || len(s.hints) > 50 {
		t.Errorf("got %d alerts and %d failing probes, want at most 100 and 50", len(s.alerts), len(s.hints))
	}
	for _, alert := range s.alerts[1:] {
		if slices.Contains(strings.Fields(strings.ReplaceAll(alert, ",", "")), ids[0]) {
			t.Errorf("got %q, want no second alert on %s", alert, ids[0])
		}
	}
	s.leave("backend")
	s.pass(lossTick, lossTick, "backend")
	s.pass(maxPause, 20*time.Minute)
	if !slices.ContainsFunc(s.alerts, func(alert string) bool { return strings.HasPrefix(alert, "backend") }) {
		t.Errorf("the last alert is %q, want one that begins with the backend", s.alerts[len(s.alerts)-1])
	}
}

func TestNameOfReport(t *testing.T) {
	const group = "group of 2027-01-01T00:00:00Z"
	for id, want := range map[string]string{"a/b+c": "a/b+c", "*": group, "a\nb": group, strings.Repeat("a", 65535): group} {
		all := lossReports{}.withNew([]loss{{lossySession: lossySession{ClientID: id}}}, time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC))
		if text := all[0].failure().Error(); all[0].Name != want || len(text) > 200 || strings.Contains(text, "\n") {
			t.Errorf("%.20q: got the name %.40q and the text %.300q, want %q and a short line", id, all[0].Name, text, want)
		}
	}
}

func TestDamagedReportsAreReplaced(t *testing.T) {
	s := newLossSite(t)
	s.record = store.Record{Value: []byte(`[{"name": 1}]`), Version: 7}
	s.start("")
	s.leave("backend")
	s.pass(lossTick, lossTick, "backend")
	s.expect(1, "backend")
	if err := json.Unmarshal(s.record.Value, new(lossReports)); err != nil {
		t.Error(err)
	}
}
