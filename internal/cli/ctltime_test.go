package cli

import (
	"strings"
	"testing"
	"time"
)

func TestAbsoluteTime(t *testing.T) {
	now := time.Date(2026, 12, 20, 1, 0, 0, 0, time.FixedZone("", 2*3600))
	for text, want := range map[string]string{
		"08:20": "2026-12-20T06:20:00Z", "0:20:05": "2026-12-19T22:20:05Z", "2026-01-02 08:20": "2026-01-02T06:20:00Z",
		"2026-01-02": "2026-01-02", "2026-01-02T08:20:00Z": "2026-01-02T08:20:00Z", "25:00": "25:00", "": "",
	} {
		if got := absoluteTime(text, now); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestOnlyTerminalsGetLocalTime(t *testing.T) {
	const utc, local = "2026-12-20T06:20:00Z", "2026-12-20T08:20:00+02:00"
	zone := time.FixedZone("", 2*3600)
	for operation, answer := range map[string]string{
		"client": `{"ends": [{"at": "@"}]}`, "device": `{"since": "@"}`, "device-timeline": `{"values": [{"at": "@"}]}`,
		"why": `{"reasons": [{"last": "@"}]}`, "history": `{"from": "@", "steps": 1, "clients": {"past": [3]}}`,
	} {
		var b strings.Builder
		for p, want := range map[*printer]string{{zone: zone}: local, {zone: zone, json: true}: utc, {zone: zoneOf(&b, nil)}: utc} {
			b.Reset()
			p.out = &b
			err := p.one(answerOf(t, operation, strings.Replace(answer, "@", utc, 1)))
			if err != nil || !strings.Contains(b.String(), want) {
				t.Errorf("%s: got %s and %v, want %s", operation, &b, err, want)
			}
		}
	}
}
