package alert

import (
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/secret"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/spell"
	"github.com/myelin-mqtt/myelin/internal/monitor/track"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
)

func morning(minute int) time.Time { return time.Date(2026, 12, 20, 6, minute, 0, 0, time.UTC) }

func alarm(device, field string) probe.Match {
	m := probe.Match{Device: device, Topic: "z/" + device, Field: field, Value: "true", Words: field + " is true", Since: morning(49)}
	m.Evidence = probe.Evidence{Name: field, State: "true", Hazard: m.Hazard()}
	return m
}

// aboutValues returns a message about open matches.
func aboutValues(state string, matches ...probe.Match) Message {
	return aboutEnds(state, matches, nil, true)
}

// aboutEnds returns a message with ends. isTold says whether the receiver knows their starts.
func aboutEnds(state string, matches, ends []probe.Match, isTold bool) Message {
	f := &probe.Finding{Devices: len(matches), Matches: matches}
	m := Message{State: state, Alert: Alert{Key: Key{"value", "detectors"}, Severity: "critical", Cause: f.Sentence(), Finding: f}}
	var all spell.Views
	for _, x := range slices.Concat(ends, matches) {
		open := spell.Open{}
		isEnd := !x.Until.IsZero()
		start := x
		if i := slices.IndexFunc(matches, func(y probe.Match) bool { return y.Identity() == x.Identity() }); i >= 0 {
			start = matches[i]
		}
		open.Add(start, nil)
		var marks spell.Marks
		marks.Add(open, isTold || !isEnd)
		v := marks.Views("", time.Time{})[0]
		if isEnd {
			v.End = &x
		}
		if isEnd || !slices.ContainsFunc(all, func(end spell.View) bool { return end.ID() == v.ID() }) {
			all = append(all, v)
		}
	}
	m.tell(all)
	return m
}

// ending returns the message for the end of some matches, of which others stay open.
func ending(why probe.Reason, isTold bool, ended []probe.Match, others ...probe.Match) Message {
	var ends []probe.Match
	for _, x := range ended {
		ends = append(ends, x.Ending(why, "", morning(55)))
	}
	state := Resolved
	if len(others) > 0 {
		state = Changed
	}
	return aboutEnds(state, slices.Concat(ended, others), ends, isTold)
}

func aboutWatch(state string, a probe.Absence) Message {
	a.State = track.DeviceOffline
	a.Since = morning(39)
	return Message{State: state, Until: morning(60), Alert: Alert{Key: Key{"down", a.Device}, Severity: "critical", Absence: &a}}
}

func deadPlugs(n int) (all []Message) {
	for i := range n {
		all = append(all, aboutWatch(Firing, probe.Absence{Device: fmt.Sprint("plug-", i)}))
	}
	return all
}

func TestWordsForAPhone(t *testing.T) {
	hall := alarm("hall", "smoke")
	cellar := alarm("cellar", "water_leak")
	smoke := aboutValues(Firing, hall)
	one := []probe.Match{hall}
	old := hall
	old.Since = old.Since.AddDate(0, 0, -1)
	zigbee := probe.Absence{Device: "zigbee", Seen: "closed without a DISCONNECT", Behind: 9, Detectors: 2}
	again := aboutWatch(Firing, probe.Absence{Device: "zigbee"})
	again.Fired = morning(61)
	summarized := deadPlugs(2)
	summarized[1].Summary = "Call Ann"
	certificate := Message{State: Firing, Alert: Alert{
		Key: Key{"tls", "cloud"}, Severity: "warning", Since: morning(0), Cause: "it ends on 2026-12-24 23:30:00 UTC",
	}}
	certificate.Summary = certificate.brief()
	for _, c := range []struct {
		ms          []Message
		title, body string
	}{
		{[]Message{smoke}, "hall reports smoke", "Since 07:49 CET."},
		{[]Message{aboutValues(Firing, old)}, "hall reports smoke", "Since 07:49 CET on 19 Dec."},
		{
			append(deadPlugs(16), smoke), "hall reports smoke",
			"Since 07:49 CET.\nAlso, 16 devices are offline: plug-0, plug-1, plug-2 and 13 more.",
		},
		{
			append(deadPlugs(1), aboutWatch(Firing, zigbee)), "zigbee is offline: 2 detectors cannot report",
			"Since 07:39 CET. 9 devices are behind it.\nClosed without a DISCONNECT.\nAlso, plug-0 is offline.",
		},
		{[]Message{aboutWatch(Resolved, zigbee)}, "zigbee is online again", "It was offline for 21 min."},
		{[]Message{aboutWatch(Resolved, zigbee), again}, "zigbee is offline", "Since 07:39 CET."},
		{[]Message{ending(probe.Recovered, true, one)}, "hall no longer reports smoke", "Lasted 6 min, until 07:55 CET."},
		{
			append(deadPlugs(1), ending(probe.Recovered, false, one)), "hall reported smoke",
			"Lasted 6 min, until 07:55 CET.\nAlso, plug-0 is offline.",
		},
		{[]Message{ending(probe.Recovered, false, one, cellar)}, "cellar reports a leak", "Since 07:49 CET.\nAlso, hall reported smoke."},
		{[]Message{ending(probe.Forgotten, true, one)}, "hall may still report smoke", "Started at 07:49 CET.\nIt was forgotten."},
		{
			[]Message{ending(probe.Recovered, true, freezers(10_000))}, "freezer-0 and 9999 more are back to normal",
			"freezer-0: lasted 55 min, until 07:55 CET.\nfreezer-1: lasted 55 min, until 07:55 CET.\n" +
				"freezer-10: lasted 55 min, until 07:55 CET.\n" +
				"10000 devices are back to normal: freezer-0, freezer-1, freezer-10 and 9997 more.",
		},
		{
			[]Message{ending(probe.NotSelected, true, freezers(1))}, "freezer-0 no longer has an alert",
			"Started at 07:00 CET.\nThe alert was: T is -4.\nThe rule no longer applies to it.",
		},
		{
			[]Message{aboutValues(Firing, hall, cellar, alarm("attic", "smoke"))}, "attic and 1 more report smoke",
			"Since 07:49 CET.\n2 devices report smoke: attic, hall.\nAlso, cellar reports a leak.",
		},
		{
			[]Message{aboutValues(Firing, alarm("door", "battery_low"), alarm("gate", "battery_low"))},
			"door: Battery is low (and 1 more device)", "Since 07:49 CET.\ngate: Battery is low.",
		},
		{summarized, "plug-0 is offline", "Since 07:39 CET.\nAlso, plug-1 is offline. Call Ann"},
		{
			[]Message{certificate}, "WARNING: cloud (tls): it ends on 2026-12-25 00:30:00 CET",
			"WARNING: cloud (tls)\nsince 2026-12-20 07:00:00 CET\ncause: it ends on 2026-12-25 00:30:00 CET",
		},
	} {
		n := newNotice(c.ms, morning(62).In(time.FixedZone("CET", 3600)))
		if body := n.body(maxNtfy, func(s string) int { return len(s) }); n.title != c.title || body != c.body {
			t.Errorf("got\n%s\n%s\nwant\n%s\n%s", n.title, body, c.title, c.body)
		}
	}
}

func TestACriticalAlertComesBeforeAWarning(t *testing.T) {
	battery := aboutValues(Firing, alarm("door", "battery_low"))
	battery.Severity = "warning"
	certificate := Message{State: Firing, Alert: Alert{Key: Key{"tls", "cloud"}, Severity: "warning"}}
	for _, warning := range []Message{battery, certificate} {
		n := newNotice(append([]Message{warning}, deadPlugs(1)...), morning(62))
		if want := "plug-0 is offline"; n.title != want {
			t.Errorf("got the title %q, want %q", n.title, want)
		}
	}
}

func TestNoLimitRemovesAHazard(t *testing.T) {
	ms := deadPlugs(40)
	for i := range 200 {
		m := aboutValues(Firing, alarm(fmt.Sprint(i, strings.Repeat("<é", 100)), "water_leak"))
		m.Probe = fmt.Sprint("leak ", i)
		m.Description = strings.Repeat("long ", 200)
		ms = append(ms, m)
	}
	ms = append(ms, ending(probe.Recovered, false, []probe.Match{alarm("kitchen", "gas")}, alarm("hall", "smoke")))
	bodies := make(chan []byte, 1)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		b, _ := io.ReadAll(r.Body)
		bodies <- b
	}))
	defer server.Close()
	url := secret.Value{Text: server.URL}
	for way, limit := range map[Notifier]int{
		&Ntfy{URL: url}: maxNtfy, &Slack{URL: url}: maxSlack, &Telegram{URL: server.URL}: maxTelegram,
		&HomeAssistant{URL: url}: maxHomeAssistant, &Webhook{URL: url}: 1 << 20,
	} {
		if err := way.Send(t.Context(), ms); err != nil {
			t.Fatal(err)
		}
		body := <-bodies
		var fields struct{ Text, Message string }
		if json.Unmarshal(body, &fields) != nil {
			fields.Text = string(body)
		}
		text := fields.Text + fields.Message
		for _, want := range []string{"leak", "hall", "smoke", "kitchen", "gas"} {
			if size := len([]rune(text)); !strings.Contains(text, want) || size > limit {
				t.Errorf("%T: got %d characters, want %q within %d:\n%.300s", way, size, want, limit, text)
			}
		}
		if strings.Contains(string(body), `"absence"`) {
			t.Errorf("%T: got the field absence, want only the released fields", way)
		}
	}
}

func TestHazardSurvivesAFullQueueAndARestart(t *testing.T) {
	o := Options{File: filepath.Join(t.TempDir(), "alerts.json"), Logger: slog.New(slog.DiscardHandler)}
	start := func() *Engine {
		e, err := New(Plan{Notifiers: map[string]Route{"phone": {Way: hanging{}}}}, o)
		if err != nil {
			t.Fatal(err)
		}
		return e
	}
	e := start()
	for _, m := range append(deadPlugs(maxWaiting+1), aboutValues(Firing, alarm("hall", "smoke"))) {
		m.to = []string{"phone"}
		e.senders.enqueue(m)
	}
	e.trySave()
	n := newNotice(start().senders.waiting()["phone"], morning(50))
	body := n.body(maxNtfy, func(s string) int { return len(s) })
	if n.title != "hall reports smoke" || !strings.Contains(body, "1000 devices are offline") {
		t.Errorf("got\n%s\n%s\nwant the smoke, and then the plugs", n.title, body)
	}
}

func TestHazardDuringAFailingAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, err := New(Plan{Notifiers: map[string]Route{"phone": {Way: hanging{}}}}, Options{Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		smoke := aboutValues(Firing, alarm("hall", "smoke"))
		smoke.to = []string{"phone"}
		x := e.senders.ways["phone"]
		key := x.route.of(&smoke)
		x.groups[key] = &group{news: deadPlugs(1), failed: len(pauses)}
		time.AfterFunc(time.Second, func() { e.senders.enqueue(smoke) })
		e.senders.deliver(t.Context(), x, key, sendTime)
		if got := time.Until(x.groups[key].due); got > usualWait {
			t.Errorf("got the next attempt in %v, want it within %v", got, usualWait)
		}
	})
}

func TestRainIsNoLeakAndHidesNone(t *testing.T) {
	rain := probe.Match{Device: "garden", Key: reading.DeclaredField("water_leak", "rain"), Value: "on", Since: morning(50)}
	var got []string
	for _, x := range itemsOf([]Message{aboutValues(Firing, rain, alarm("cellar", "water_leak"))}, morning(55)) {
		got = append(got, x.title())
	}
	if want := "[garden reports water cellar reports a leak]"; fmt.Sprint(got) != want {
		t.Errorf("got %q, want %s", got, want)
	}
}
