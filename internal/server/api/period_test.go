package api

import (
	"net/http"
	"testing"
	"time"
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
	midnight := func(day int) time.Time { return time.Date(2026, 12, day, 0, 0, 0, 0, time.Local).UTC() }
	for name, x := range map[string]struct {
		Period
		from, to time.Time // zero: refused
	}{
		"back":           {Period{Back: day}, now.Add(-day), now},
		"back and until": {Period{Back: day, Until: time.Hour}, now.Add(-day), now.Add(-time.Hour)},
		"from and to": {
			Period{Back: day, From: "2026-12-01T08:00:00+01:00", To: "2026-12-02T08:00:00.5Z"},
			at("2026-12-01T07:00:00Z"), at("2026-12-02T08:00:00.5Z"),
		},
		"a plus, not escaped": {Period{Back: day, From: "2026-12-01t08:00:00 01:00"}, at("2026-12-01T07:00:00Z"), now},
		"other spellings": {
			Period{Back: day, From: "2026-12-01 08:00:00Z", To: "2026-12-02 08:00:00+0100"},
			at("2026-12-01T08:00:00Z"), at("2026-12-02T07:00:00Z"),
		},
		"dates": {
			Period{Back: day, From: "2026-12-01", To: " 2026-12-08 "}, midnight(1), midnight(8),
		},
		"to alone": {Period{Back: day, To: "2026-12-08"}, midnight(7), midnight(8)},
		"from and until": {
			Period{Back: day, From: "2026-12-01", Until: 48 * time.Hour}, midnight(1), now.Add(-2 * day),
		},
		"until before back": {Period: Period{Back: time.Hour, Until: day}},
		"to before from":    {Period: Period{Back: day, From: "2026-12-08", To: "2026-12-01"}},
		"no day":            {Period: Period{Back: day, From: "2026-02-30"}},
		"no time":           {Period: Period{Back: day, To: "yesterday"}},
		"backwards":         {Period: Period{Back: -day, To: "2026-12-08"}},
	} {
		from, to, err := x.Times(now)
		if x.from.IsZero() {
			if ProblemOf(err).Status != http.StatusBadRequest {
				t.Errorf("%s: from %s to %s, %v", name, from, to, err)
			}
		} else if err != nil || !from.Equal(x.from) || !to.Equal(x.to) {
			t.Errorf("%s: from %s to %s, %v; want %s and %s", name, from, to, err, x.from, x.to)
		}
	}
}
