package compare

import (
	"strings"
	"testing"
)

// TestWidth: the output fits a terminal with the largest figures of a full run.
func TestWidth(t *testing.T) {
	r := &Result{
		Transport: "mqtt5-qos1", TLS: true, KeyExchange: "X25519MLKEM768", Hours: 1, Pause: rest.Seconds(), Median: 12.3, P99: 1234,
		Traffic: Traffic{Sent: 1860210, Received: 1578589, Total: 4321000, Packets: 16000, RoundTrips: 3000, Estimated: true},
	}
	text := Legend([]*Result{r})
	for _, j := range Jobs() {
		r.Messages = j.count
		text += Table(j, []*Result{r}, false) + Table(j, []*Result{r}, true)
	}
	for line := range strings.SplitSeq(text, "\n") {
		if len(line) > 80 {
			t.Errorf("got %d columns, want at most 80: %s", len(line), line)
		}
	}
}

// TestLegend: each note appears only with the results that it is about.
func TestLegend(t *testing.T) {
	for note, r := range map[string]*Result{
		"key exchange CurveP256 ":     {TLS: true, KeyExchange: "CurveP256"},
		"Pauses last up to 0.0002 s":  {Hours: 1, Pause: rest.Seconds()},
		"does not count TCP segments": {Traffic: Traffic{Estimated: true}},
	} {
		without := Legend([]*Result{{}})
		with := Legend([]*Result{{}, r})
		if strings.Contains(without, "\n\n") || strings.Count(with, "\n\n") != 1 || !strings.Contains(with, note) {
			t.Errorf("want only the note %q added to\n%s\ngot\n%s", note, without, with)
		}
	}
}
