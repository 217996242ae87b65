package series

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.etcd.io/bbolt"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// The stored counts of quarters are the sums of the minutes, also after a purge, with results that wait, and in a
// history whose release did not store them.
func TestQuarters(t *testing.T) {
	s := open(t, Options{})
	random := rand.New(rand.NewPCG(1, 0))
	add := func(count int) {
		var all []probe.Result
		for range count {
			at := day.Add(time.Duration(random.IntN(5*3600)) * time.Second)
			r := run("a", at, 5)
			switch random.IntN(5) {
			case 0:
				r = failed("a", at, probe.Class(1+random.IntN(int(probe.Classes)-1)))
			case 1:
				r.Excluded = Maintenance
			case 2:
				r = probe.Result{Probe: "a", Location: "cellar", Scheduled: at, Start: at, Missed: true}
			}
			all = append(all, r)
		}
		must(t, s.Append(all))
	}
	compare := func(when string) {
		t.Helper()
		q := Query{From: day.Add(quarter), To: day.Add(4*time.Hour + 2*quarter)}
		want := map[int]*Figures{}
		must(t, s.Walk(q, time.Minute, func(_ Series, i int, f *Figures) {
			i /= int(quarter / time.Minute)
			if want[i] == nil {
				want[i] = new(Figures)
			}
			want[i].AddCounts(f)
		}))
		q.Counts = true
		for _, step := range []int{1, 2, 4} { // in quarters
			got := map[int]*Figures{}
			sums := map[int]*Figures{}
			must(t, s.Walk(q, time.Duration(step)*quarter, func(_ Series, i int, f *Figures) {
				if got[i] == nil {
					got[i] = new(Figures)
				}
				got[i].AddCounts(f)
			}))
			for i, f := range want {
				if sums[i/step] == nil {
					sums[i/step] = new(Figures)
				}
				sums[i/step].AddCounts(f)
			}
			if d := cmp.Diff(sums, got, cmp.AllowUnexported(Hist{}, bucket{})); d != "" || len(got) == 0 {
				t.Errorf("%s, in steps of %d quarters: %s", when, step, d)
			}
		}
	}
	add(500)
	compare("before the checkpoint")
	must(t, s.Checkpoint())
	compare("after it")
	add(100)
	compare("with results that wait")
	_, err := s.Purge(Query{From: day.Add(50 * time.Minute), To: day.Add(100 * time.Minute)})
	must(t, err)
	compare("after a purge")
	must(t, s.db.Update(func(tx *bbolt.Tx) error { return tx.Bucket(bucketQuarters).Delete(slot{hourOf(day) + 2, 1}.key()) }))
	compare("with an hour of an earlier release")
	must(t, s.Sweep(day.Add(DefaultMinutes+10*time.Hour)))
	must(t, s.db.View(func(tx *bbolt.Tx) error {
		if k, _ := tx.Bucket(bucketQuarters).Cursor().First(); k != nil {
			t.Errorf("%x is left when the minutes are gone", k)
		}
		return nil
	}))
}
