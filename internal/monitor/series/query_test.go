package series

import (
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// Failed is equivalent to filtering all results: for stored ones, pending ones, and those whose hourly figures have
// expired.
func TestFailedOnly(t *testing.T) {
	s := open(t, Options{Hours: time.Hour})
	hours := func(begin int) (all []probe.Result) {
		for i := range 6 {
			at := day.Add(time.Duration(begin+i) * time.Hour)
			all = append(all, run("a", at, 5), run("b", at, 5))
			if i%3 == 0 {
				all = append(all, failed("a", at.Add(time.Minute), probe.FailTimeout))
			}
		}
		return all
	}
	q := Query{From: day, To: day.Add(24 * time.Hour)}
	compare := func(when string, want int) {
		t.Helper()
		n := 0
		for _, r := range results(t, s, q, false) {
			if r.Class != probe.OK {
				n++
			}
		}
		q := q
		q.Failed = true
		if all := results(t, s, q, false); len(all) != want || n != want || all[0].Class != probe.FailTimeout {
			t.Errorf("%s: %d of %d failed runs, want %d", when, len(all), n, want)
		}
	}
	must(t, s.Append(hours(0)))
	must(t, s.Checkpoint())
	must(t, s.Append(hours(6)))
	compare("at first", 4)
	must(t, s.Sweep(day.Add(12*time.Hour)))
	compare("without the figures of old hours", 4)
}
