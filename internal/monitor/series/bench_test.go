package series

import (
	"fmt"
	"math"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// BenchmarkStatus asks for 90 days of 200 probes, as a status page and a report do. Their history has the figures of
// each hour, and minutes for 30 days.
func BenchmarkStatus(b *testing.B) {
	const probes, days = 200, 90
	s := open(b, Options{})
	var h hour
	var sum Figures
	for i := range 3600 / 10 {
		r := run("a", day.Add(time.Duration(i)*10*time.Second), 5+float64(i%50)/10)
		h.at(r.Scheduled.Minute()).Add(&r)
		sum.Add(&r)
	}
	total := sum.append(nil)
	minutes := s.zip.in.EncodeAll(h.append(nil), nil)
	for i := range probes {
		s.id(Series{fmt.Sprint("probe ", i), "cellar"})
	}
	begin := day.AddDate(0, 0, -days)
	for i := range days {
		must(b, s.db.Update(func(tx *bbolt.Tx) error {
			for k := range 24 {
				for id := range probes {
					key := slot{hourOf(begin) + uint32(24*i+k), uint32(id + 1)}.key()
					must(b, tx.Bucket(bucketHours).Put(key, total))
					if i >= days-30 {
						must(b, tx.Bucket(bucketMinutes).Put(key, minutes))
					}
				}
			}
			return nil
		}))
	}
	must(b, s.db.Update(func(tx *bbolt.Tx) error { return sumDays(tx, 0, math.MaxUint32) }))
	q := Query{From: begin, To: day}
	b.Run("availability", func(b *testing.B) { // of each day of each probe
		for b.Loop() {
			q.Counts = true
			n := uint64(0)
			must(b, s.Walk(q, 24*time.Hour, func(_ Series, _ int, f *Figures) { n += f.Runs }))
			if n != probes*days*24*360 {
				b.Fatalf("got %d runs, want %d", n, probes*days*24*360)
			}
		}
	})
	b.Run("percentiles", func(b *testing.B) { // of all together
		for b.Loop() {
			q.Counts = false
			f, err := s.Sum(q)
			must(b, err)
			if f.Phases[probe.Total].Count() != probes*days*24*360 {
				b.Fatalf("got %d durations, want %d", f.Phases[probe.Total].Count(), probes*days*24*360)
			}
		}
	})
}
