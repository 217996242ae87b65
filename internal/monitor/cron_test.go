package monitor

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestClocksChange: in Berlin 02:30 does not exist on 29 March 2026, and exists twice on 25 October.
func TestClocksChange(t *testing.T) {
	for _, x := range []struct{ cron, from, want string }{
		{"CRON_TZ=Europe/Berlin 30 2 * * *", "2026-03-27T12:00:00Z", "03-28 01:30, 03-29 01:30, 03-30 00:30"}, // 03:30 on the day itself
		{"CRON_TZ=Europe/Berlin 30 2 * * *", "2026-10-23T12:00:00Z", "10-24 00:30, 10-25 00:30, 10-26 01:30"},
		{"CRON_TZ=Europe/Berlin 0 3 * * *", "2026-03-28T12:00:00Z", "03-29 01:00, 03-30 01:00, 03-31 01:00"},
		{"CRON_TZ=Europe/Berlin 0,30 2,3 * * *", "2026-03-28T12:00:00Z", "03-29 01:00, 03-29 01:30, 03-30 00:00"}, // two times coincide
		{"CRON_TZ=Europe/Berlin 0 * * * *", "2026-10-24T23:30:00Z", "10-25 00:00, 10-25 01:00, 10-25 02:00"},
		{"CRON_TZ=Europe/Berlin 0 * * * *", "2026-03-28T23:30:00Z", "03-29 00:00, 03-29 01:00, 03-29 02:00"},
		{"CRON_TZ=Europe/Berlin */30 0-6 * * *", "2026-10-25T00:10:00Z", "10-25 00:30, 10-25 01:00, 10-25 01:30"},
		{"CRON_TZ=America/Havana @daily", "2026-03-07T12:00:00Z", "03-08 05:00, 03-09 04:00, 03-10 04:00"}, // midnight does not exist
		{"TZ=America/New_York 30 1 * * 0", "2026-10-30T12:00:00Z", "11-01 05:30, 11-08 06:30, 11-15 06:30"},
		{"30 2 * * *", "2026-03-28T12:00:00Z", "03-29 02:30, 03-30 02:30, 03-31 02:30"},
	} {
		c, err := parseCron(x.cron)
		if err != nil {
			t.Fatal(err)
		}
		at, err := time.Parse(time.RFC3339, x.from)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for range 3 {
			at = c.Next(at)
			got = append(got, at.UTC().Format("01-02 15:04"))
		}
		if s := strings.Join(got, ", "); s != x.want {
			t.Errorf("%s is due at %s, want %s", x.cron, s, x.want)
		}
	}
}

// TestWindowsWhenClocksChange: a maintenance window has its length on each day, and lies at the same local time in
// summer and winter.
func TestWindowsWhenClocksChange(t *testing.T) {
	c := read(t, "probes:\n  - {name: a, target: mqtt://localhost}\nmaintenance:\n"+
		"  - {cron: 'CRON_TZ=Europe/Berlin 30 2 * * *', for: 1h}\n")
	for day, want := range map[string]string{
		"2026-01-15": "01:30 60", "2026-07-15": "00:30 60", "2026-03-29": "01:30 60", "2026-10-25": "00:30 60",
	} {
		begin, err := time.Parse(time.DateOnly, day)
		if err != nil {
			t.Fatal(err)
		}
		first := time.Time{}
		minutes := 0
		for i := range 24 * 60 {
			at := begin.Add(time.Duration(i) * time.Minute)
			if c.Maintained("a", at) {
				minutes++
				if first.IsZero() {
					first = at
				}
			}
		}
		if got := fmt.Sprint(first.Format("15:04"), " ", minutes); got != want {
			t.Errorf("on %s it begins and takes %s, want %s", day, got, want)
		}
	}
}

func TestTimesNeedAZone(t *testing.T) {
	_, err := Read("m.yaml", []byte("probes:\n  - {name: a, target: mqtt://localhost}\nmaintenance:\n"+
		"  - {from: 2026-12-24T20:00:00, to: 2026-12-24T22:00:00Z}\nsilences:\n  - {alerts: [a], until: 2026-12-24T20:00}\n"), Options{})
	if err == nil || strings.Count(err.Error(), "is not a time with a time zone") != 2 {
		t.Errorf("times without a zone: %v", err)
	}
}

// TestLocationsAreStaggered checks that the locations run at well-spaced times, that appending one moves no other, and
// that the first keeps its time.
func TestLocationsAreStaggered(t *testing.T) {
	const every = time.Minute
	due := func(spread, location string) time.Time {
		c, err := Read("m.yaml", []byte("spread: ["+spread+"]\nprobes:\n  - {name: a, target: mqtt://localhost, interval: 1m}\n"),
			Options{Location: location})
		if err != nil {
			t.Fatal(err)
		}
		return c.probes[0].schedule.next(time.Unix(1_800_000_000, 0))
	}
	places := []string{"home", "attic", "cellar", "garage", "barn"}
	if !due("home, attic", "home").Equal(due("", "home")) || !due("", "attic").Equal(due("", "home")) {
		t.Error("the first place, or those without a list, have moved")
	}
	for n := 2; n <= len(places); n++ {
		var all []time.Duration
		for i, p := range places[:n] {
			at := due(strings.Join(places[:n], ", "), p)
			if !at.Equal(due(strings.Join(places[:i+1], ", "), p)) {
				t.Errorf("%s moves when places are added", p)
			}
			all = append(all, at.Sub(time.Unix(1_800_000_000, 0)))
		}
		slices.Sort(all)
		for i := range all {
			next := all[0] + every
			if i+1 < n {
				next = all[i+1]
			}
			if gap := next - all[i]; gap < every/time.Duration(2*n) {
				t.Errorf("of %d places two are only %v from each other", n, gap)
			}
		}
	}
	if due("home, attic", "elsewhere").Equal(due("home, attic", "home")) {
		t.Error("a place that is not in the list runs with the first")
	}
}
