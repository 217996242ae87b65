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
		"2026-01-02": "2026-01-01T22:00:00Z", "2026-01-02T08:20:00Z": "2026-01-02T08:20:00Z", "25:00": "25:00", "": "",
	} {
		if got := absoluteTime(text, now); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestPipesGetUTC(t *testing.T) {
	if zone := zoneOf(new(strings.Builder), nil); zone != time.UTC {
		t.Errorf("got %v, want UTC", zone)
	}
}
