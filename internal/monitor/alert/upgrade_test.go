package alert

import (
	"os"
	"slices"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// waitingOfEarlierRelease has an alert on three freezers. Its message waits, with one older match.
const waitingOfEarlierRelease = `{
"alerts": [{"rule": "value", "probe": "r", "severity": "critical", "since": "2000-01-01T00:00:00Z", "fired": "2000-01-01T00:00:00Z",
	"told_severity": "critical", "to": ["ops"], "told_failures": ["f"], "finding": {"devices": 3, "fingerprint": "f", "matches": [
		{"device": "freezer-0", "topic": "f/freezer-0", "field": "t", "words": "t is -4", "since": "2000-01-01T00:00:00Z"}]}}],
"waiting": {"ops": [{"state": "firing", "rule": "value", "probe": "r", "severity": "critical", "per_device": true, "older": 1,
	"since": "2000-01-01T00:00:00Z", "fired": "2000-01-01T00:00:00Z", "at": "2000-01-01T00:00:00Z", "finding": {"devices": 3, "matches": [
		{"device": "freezer-0", "topic": "f/freezer-0", "field": "t", "words": "t is -4", "since": "2000-01-01T00:00:00Z"},
		{"device": "freezer-1", "topic": "f/freezer-1", "field": "t", "words": "t is -4", "since": "2000-01-01T00:00:00Z"}]}}]},
"older": [[{"device": "freezer-2", "topic": "f/freezer-2", "field": "t", "words": "t is -4", "since": "2000-01-01T00:00:00Z"}]],
"receipts": {"ops": [{"rule": "value", "probe": "r", "fired": "2000-01-01T00:00:00Z"}]},
"incidents": {}}`

func TestAWaitingMessageOfAnEarlierReleaseIsSentOnce(t *testing.T) {
	withPager(t, func(t *testing.T, w fleet, p *pager) {
		w.stop()
		if err := os.WriteFile(w.o.File, []byte(waitingOfEarlierRelease), 0o600); err != nil {
			t.Fatal(err)
		}
		p.refuses(unreachable)
		w.start()
		w.stop() // the next start must still have the older match
		p.refuses(nil)
		w.start()
		warm := warmNow(3)
		r := finding(warm)
		r.Finding.Fingerprint = "f"
		w.e.Evaluate([]probe.Result{r})
		got := slices.Sorted(slices.Values(p.after(time.Minute)))
		if want := []string{"+r?device=freezer-0", "+r?device=freezer-1", "+r?device=freezer-2"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
		w.ends(probe.Recovered, warm[2:], warm[:2]...)
		p.expect(t, "one that the file did not list recovers", "-r?device=freezer-2")
	})
}

// missingOfEarlierRelease has an alert on the device b. While the receiver was down, a has returned, and c has fallen
// silent and returned.
const missingOfEarlierRelease = `{
"alerts": [{"rule": "down", "probe": "p", "severity": "critical", "since": "2000-01-01T00:00:00Z", "fired": "2000-01-01T00:00:00Z",
	"told_severity": "critical", "to": ["ops"], "silent": ["b"]}],
"waiting": {"ops": [
	{"state": "changed", "rule": "down", "probe": "p", "severity": "critical", "per_device": true, "fired": "2000-01-01T00:00:00Z",
		"at": "2000-01-01T00:00:00Z", "last": {"class": "timeout", "silent": ["b", "c"]}},
	{"state": "changed", "rule": "down", "probe": "p", "severity": "critical", "per_device": true, "fired": "2000-01-01T00:00:00Z",
		"at": "2000-01-01T00:00:00Z", "last": {"class": "timeout", "silent": ["b"]}}]},
"receipts": {"ops": [{"rule": "down", "probe": "p", "fired": "2000-01-01T00:00:00Z", "arrived": "2000-01-01T00:00:00Z"}]},
"incidents": {"ops": [{"rule": "down", "probe": "p", "stamp": "x", "incidents": [{"device": "a"}, {"device": "b"}]}]}}`

func TestAnUpgradeDuringAnOutageKeepsTheOpenIncident(t *testing.T) {
	withPager(t, func(t *testing.T, w fleet, p *pager) {
		w.stop()
		if err := os.WriteFile(w.o.File, []byte(missingOfEarlierRelease), 0o600); err != nil {
			t.Fatal(err)
		}
		w.start()
		run := probe.Result{Probe: "p", Kind: "silence", Start: time.Now(), Class: probe.FailTimeout, Silent: []string{"b"}}
		w.e.Prime([]probe.Result{run, run, run})
		w.e.EvaluateAll(time.Now())
		p.expect(t, "before the first run")
		w.misses("b")
		p.expect(t, "after the first run", "+p?device=b", "-p?device=a")
	})
}
