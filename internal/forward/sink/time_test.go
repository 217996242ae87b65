package sink

import (
	"strings"
	"testing"
	"time"
)

func TestATimeWithoutAZone(t *testing.T) {
	for _, x := range []struct{ zone, local, want string }{
		{"Europe/Berlin", "2026-01-10T12:00:00", "2026-01-10T11:00:00Z"},
		{"Europe/Berlin", "2026-07-10 12:00:00", "2026-07-10T10:00:00Z"},
		{"Europe/Berlin", "2026-10-25T02:30:00", "2026-10-25T00:30:00Z"}, // this hour comes twice
		{"Europe/Berlin", "2026-10-25T02:30:00", "2026-10-25T01:30:00Z"},
		{"+01:00", "2026-07-10T12:00:00", "2026-07-10T11:00:00Z"},
	} {
		m := message("a", x.local)
		sent, err := time.Parse(time.RFC3339, x.want)
		must(t, err)
		m.Time = sent.Add(time.Minute)
		got, err := one(t, "topics: [a], time: text, time_zone: '"+x.zone+"', publish: {topic: b, payload: time}").describe(m)
		must(t, err)
		if !strings.HasPrefix(got, "b "+x.want) || !strings.HasSuffix(got, x.zone+": "+x.want) {
			t.Errorf("%s in %s: got %q, want %s", x.local, x.zone, got, x.want)
		}
	}
	_, faults := read(t, "- {name: s, topics: [a], time_zone: Berlin, prometheus: {}}")
	if !strings.Contains(faults.Error(), "is not a valid time zone") {
		t.Errorf("got %v, want a fault for an unknown zone", faults)
	}
}

func TestAnEarlyNumberIsNoTimeInAnyUnit(t *testing.T) {
	s := one(t, "topics: [a], time: payload, "+influxKeys)
	for _, number := range []string{"946684809", "946684809000", "946684809000000", "202612311655", "20261231165500"} {
		r, err := first(s.records(message("a", number)))
		must(t, err)
		if !r.unsetClock || !r.at.Equal(r.Time) {
			t.Errorf("%s: got %v, want the time of arrival", number, r.at)
		}
	}
}
