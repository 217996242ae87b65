package api

import (
	"log/slog"
	"net/http"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/series"
)

func TestPeriod(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Date(2026, 12, 20, 12, 0, 0, 0, time.UTC)
	at := func(s string) time.Time {
		x, err := time.Parse(time.RFC3339, s)
		if err != nil {
			t.Fatal(err)
		}
		return x
	}
	for name, x := range map[string]struct {
		period
		from, to time.Time // zero: refused
	}{
		"back":           {period{Back: day}, now.Add(-day), now},
		"back and until": {period{Back: day, Until: time.Hour}, now.Add(-day), now.Add(-time.Hour)},
		"from and to": {
			period{Back: day, From: "2026-12-01T08:00:00+01:00", To: "2026-12-02T08:00:00.5Z"},
			at("2026-12-01T07:00:00Z"), at("2026-12-02T08:00:00.5Z"),
		},
		"a plus, not escaped": {period{Back: day, From: "2026-12-01t08:00:00 01:00"}, at("2026-12-01T07:00:00Z"), now},
		"dates": {
			period{Back: day, From: "2026-12-01", To: " 2026-12-08 "}, at("2026-12-01T00:00:00Z"), at("2026-12-08T00:00:00Z"),
		},
		"to alone": {period{Back: day, To: "2026-12-08"}, at("2026-12-07T00:00:00Z"), at("2026-12-08T00:00:00Z")},
		"from and until": {
			period{Back: day, From: "2026-12-01", Until: 48 * time.Hour}, at("2026-12-01T00:00:00Z"), now.Add(-2 * day),
		},
		"until before back": {period: period{Back: time.Hour, Until: day}},
		"to before from":    {period: period{Back: day, From: "2026-12-08", To: "2026-12-01"}},
		"no day":            {period: period{Back: day, From: "2026-02-30"}},
		"no time":           {period: period{Back: day, To: "yesterday"}},
		"backwards":         {period: period{Back: -day, To: "2026-12-08"}},
	} {
		from, to, err := x.times(now)
		if x.from.IsZero() {
			if status(err) != http.StatusBadRequest {
				t.Errorf("%s: from %s to %s, %v", name, from, to, err)
			}
		} else if err != nil || !from.Equal(x.from) || !to.Equal(x.to) {
			t.Errorf("%s: from %s to %s, %v; want %s and %s", name, from, to, err, x.from, x.to)
		}
	}
}

// TestLabelsWithoutMonitor asks a history for labels while its monitor is stopped, as `myelin monitor export` can.
func TestLabelsWithoutMonitor(t *testing.T) {
	h, err := series.Open(series.Options{Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close() //nolint:errcheck // it was only read
	if _, err := (period{Back: time.Hour, Label: "house=1"}).query(Monitoring{History: h}); status(err) != http.StatusConflict {
		t.Errorf("got %v, want a conflict", err)
	}
}
