package series

import (
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

func TestRunsOfARuleAreCounted(t *testing.T) {
	s, err := Open(Options{Dir: t.TempDir(), unsynced: true})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close() //nolint:errcheck // its folder goes
	day := time.Date(2026, 12, 20, 0, 0, 0, 0, time.UTC)
	match := map[string]float64{"devices_matching": 2}
	runs := []probe.Result{
		{Blind: true}, {Values: match, Recovering: true}, {Values: match}, {Values: match}, {Values: match, Excluded: Maintenance},
	}
	for i := range runs {
		runs[i].Probe = "warm"
		runs[i].Kind = probe.KindValue
		runs[i].Scheduled = day.Add(time.Duration(i) * time.Minute)
		runs[i].Start = runs[i].Scheduled
		runs[i].Spans = []probe.Span{{Phase: probe.Total, Took: time.Millisecond}}
	}
	expect := func(matched, unseen uint64) {
		t.Helper()
		for _, length := range []time.Duration{10 * time.Minute, quarter, time.Hour, 24 * time.Hour} {
			for _, counts := range []bool{false, true} {
				f, err := s.Sum(Query{From: day, To: day.Add(length), Counts: counts})
				if err != nil || f.Matched != matched || f.Unseen != unseen {
					t.Errorf("over %v: got %d matched, %d unseen, %v; want %d and %d", length, f.Matched, f.Unseen, err, matched, unseen)
				}
			}
		}
	}
	if err := s.Append(runs); err != nil {
		t.Fatal(err)
	}
	expect(2, 1)
	if err := s.Checkpoint(); err != nil {
		t.Fatal(err)
	}
	expect(2, 1)
	if _, err := s.Purge(Query{From: day, To: day.Add(3 * time.Minute)}); err != nil {
		t.Fatal(err)
	}
	expect(1, 0)
}
