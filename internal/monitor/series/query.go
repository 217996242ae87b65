package series

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"go.etcd.io/bbolt"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// Query selects results by series and time. From is inclusive and To is exclusive.
type Query struct {
	// Series selects series; nil means all.
	Series   []Series
	From, To time.Time
	// Counts is true if the caller needs only counts. Walk is then faster, and may omit histograms.
	Counts bool
	// Failed selects only failed runs for Results.
	Failed bool
}

// covers reports whether a time is in the period of the query.
func (q *Query) covers(t time.Time) bool { return !t.Before(q.From) && t.Before(q.To) }

// hours returns the range of hours [from, end) that the query overlaps. The range is empty if the query's period is
// empty.
func (q *Query) hours() (from, end uint32) {
	if !q.To.After(q.From) {
		return 0, 0
	}
	return hourOf(q.From), hourOf(q.To.Add(-1)) + 1
}

// MaxPoints is the maximum number of points that Groups returns.
const MaxPoints = 50_000

// ErrTooMany is returned if a query has more than MaxPoints points.
var ErrTooMany = fmt.Errorf("more than %d points", MaxPoints)

// view is a consistent snapshot for a query, consisting of the database and results that are not in it yet.
type view struct {
	s       *Store
	tx      *bbolt.Tx
	batches []*batch
	names   []Series
	ids     map[uint32]bool // selected series, nil for all
}

// view calls f with a snapshot. f must not keep any data from it.
func (s *Store) view(q Query, f func(v *view) error) error {
	v := &view{s: s}
	s.mu.Lock()
	v.names = slices.Clip(s.names) // existing elements do not change
	if q.Series != nil {
		v.ids = make(map[uint32]bool, len(q.Series))
		for _, x := range q.Series {
			if id, known := s.ids[x]; known {
				v.ids[id] = true
			}
		}
	}
	from, end := q.hours()
	for _, b := range []*batch{s.leaving, s.pending} {
		if b == nil {
			continue
		}
		some := &batch{number: b.number, slots: map[slot][]row{}}
		for at, rows := range b.slots {
			if v.selects(at) && at.hour >= from && at.hour < end {
				some.slots[at] = rows
			}
		}
		v.batches = append(v.batches, some)
	}
	s.mu.Unlock()
	return s.read(func(tx *bbolt.Tx) error {
		v.tx = tx
		folded := number(tx, metaFolded) // a batch may have moved to the database in the meantime
		v.batches = slices.DeleteFunc(v.batches, func(b *batch) bool { return b.number <= folded })
		return f(v)
	})
}

// each calls f for each slot of the selected series in a bucket, for the hours in [from, end).
func (v *view) each(bucket []byte, from, end uint32, f func(at slot, val []byte) error) error {
	b := v.tx.Bucket(bucket)
	if v.ids == nil || len(v.ids)*8 >= len(v.names) {
		return scan(b, from, end, func(at slot, val []byte) error {
			if !v.selects(at) {
				return nil
			}
			return f(at, val)
		})
	}
	// Single lookups are faster for a few series.
	from, end, err := narrow(b, from, end)
	if err != nil {
		return err
	}
	ids := slices.Sorted(maps.Keys(v.ids))
	for hour := from; hour < end; hour++ {
		for _, id := range ids {
			at := slot{hour, id}
			if val := b.Get(at.key()); val != nil {
				if err := f(at, val); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// selects reports whether the query selects the series of a slot. It returns false for a series that was added after
// the view copied the series names.
func (v *view) selects(at slot) bool {
	return at.series < uint32(len(v.names)) && (v.ids == nil || v.ids[at.series])
}

// slots returns the selected hours with data, ordered by time.
func (v *view) slots(q Query, bucket []byte) ([]slot, error) {
	from, end := q.hours()
	found := map[slot]bool{}
	err := v.each(bucket, from, end, func(at slot, _ []byte) error { found[at] = true; return nil })
	for _, b := range v.batches {
		for at := range b.slots {
			found[at] = true
		}
	}
	return slices.SortedFunc(maps.Keys(found), slot.compare), err
}

// Sum returns the merged statistics for a query.
func (s *Store) Sum(q Query) (sum Figures, err error) {
	err = s.Walk(q, 0, func(_ Series, _ int, f *Figures) { sum.Merge(f) })
	return sum, err
}

// Groups merges the selected series into groups, and returns a Point for each group and time step that has data. The
// callback maps a series to the name of its group.
func (s *Store) Groups(q Query, step time.Duration, by func(Series) string) (map[string][]Point, error) {
	q, step = q.whole(step)
	if q.To.Sub(q.From)/step > MaxPoints {
		return nil, ErrTooMany
	}
	points := 0
	steps := map[string]map[int]*Point{}
	err := s.Walk(q, step, func(of Series, i int, f *Figures) {
		group := by(of)
		if steps[group] == nil {
			steps[group] = map[int]*Point{}
		}
		p := steps[group][i]
		if p == nil {
			points++
			if points > MaxPoints {
				return
			}
			p = &Point{From: q.From.Add(time.Duration(i) * step)}
			steps[group][i] = p
		}
		p.Merge(f)
	})
	if err == nil && points > MaxPoints {
		err = ErrTooMany
	}
	if err != nil {
		return nil, err
	}
	all := map[string][]Point{}
	for group, some := range steps {
		for _, i := range slices.Sorted(maps.Keys(some)) {
			all[group] = append(all[group], *some[i])
		}
	}
	return all, nil
}

// whole rounds the period of a query and the step to whole minutes.
func (q Query) whole(step time.Duration) (Query, time.Duration) {
	q.From = q.From.UTC().Truncate(time.Minute)
	q.To = q.To.UTC().Add(time.Minute - 1).Truncate(time.Minute)
	if step = step.Truncate(time.Minute); step <= 0 {
		step = max(q.To.Sub(q.From), time.Minute)
	}
	return q, step
}

// Walk divides the query's period into steps, and calls f for each series and step. f receives the series, the step's
// index and the statistics x, which it must not keep. The calls come in any order, and one step's statistics may be
// split over several calls.
//
// Steps are whole minutes and begin at q.From; a step of 0 covers the whole period. If only hourly statistics are left,
// an hour is assigned to the step in which it begins.
func (s *Store) Walk(q Query, step time.Duration, f func(of Series, step int, x *Figures)) error {
	q, step = q.whole(step)
	return s.view(q, func(v *view) error {
		w := &walk{Query: q, view: v, step: step, f: f}
		if err := w.pending(); err != nil {
			return err
		}
		hour, end := q.hours()
		hour, end, err := narrow(v.tx.Bucket(bucketHours), hour, end)
		for ; hour < end && err == nil; hour = dayOf(hour) + dayHours {
			if day := dayOf(hour); w.within(day, dayHours) {
				err = v.each(bucketDays, day, day+1, w.sum)
			} else {
				err = v.each(bucketHours, hour, min(day+dayHours, end), w.hour)
			}
		}
		return err
	})
}

// walk is the state of Walk.
type walk struct {
	Query
	*view
	step time.Duration
	f    func(Series, int, *Figures)
	one  Figures // reused argument for f
}

// emit calls f with statistics that begin at the given time.
func (w *walk) emit(series uint32, at time.Time, x *Figures) {
	w.f(w.names[series], int(max(0, at.Sub(w.From))/w.step), x)
}

// within reports whether a span of time lies entirely within one step of the query. The arguments are the span's first
// hour and its length in hours.
func (w *walk) within(hour, hours uint32) bool {
	begin := startOf(hour)
	last := begin.Add(time.Duration(hours)*time.Hour - time.Minute)
	return !begin.Before(w.From) && last.Before(w.To) && begin.Sub(w.From)/w.step == last.Sub(w.From)/w.step
}

// pending processes results that are not in the database yet.
func (w *walk) pending() error {
	for _, b := range w.batches {
		for at, rows := range b.slots {
			for _, x := range rows {
				t := x.time(at.hour)
				if !w.covers(t) {
					continue
				}
				r, err := x.decode(at.hour, w.names[at.series])
				if err != nil {
					return fmt.Errorf("%s at %s: %w", w.names[at.series].Probe, t, err)
				}
				w.one = Figures{}
				w.one.Add(r)
				w.emit(at.series, t, &w.one)
			}
		}
	}
	return nil
}

// sum processes the statistics of a day or hour that belongs to one step.
func (w *walk) sum(at slot, val []byte) error {
	if err := w.one.parse(val, w.Counts); err != nil {
		return fmt.Errorf("%s at %s: %w", w.names[at.series].Probe, startOf(at.hour), err)
	}
	w.emit(at.series, startOf(at.hour), &w.one)
	return nil
}

// hour emits the statistics of one stored hour. If the hour spans several steps of the query, it is emitted by quarter
// or by minute.
func (w *walk) hour(at slot, val []byte) (err error) {
	if w.within(at.hour, 1) {
		return w.sum(at, val)
	}
	minutes := w.tx.Bucket(bucketMinutes).Get(at.key())
	if minutes == nil { // they have expired
		return w.sum(at, val)
	}
	var parts hour
	length := time.Minute
	if b := w.tx.Bucket(bucketQuarters).Get(at.key()); b != nil && w.inQuarters() {
		length = quarter
		err = parts.parse(b)
	} else {
		err = w.s.zip.unpackMinutes(minutes, &parts)
	}
	if err != nil {
		return fmt.Errorf("%s at %s: %w", w.names[at.series].Probe, startOf(at.hour), err)
	}
	for i, x := range parts[:time.Hour/length] {
		if t := startOf(at.hour).Add(time.Duration(i) * length); x != nil && w.covers(t) {
			w.emit(at.series, t, x)
		}
	}
	return nil
}

// errEnough stops the iteration.
var errEnough = errors.New("enough")

// Results calls f with each result of a query until f returns false. Successful results are available only for the
// retention time in Options.Results.
func (s *Store) Results(q Query, oldestFirst bool, f func(*probe.Result) bool) error {
	err := s.view(q, func(v *view) error {
		slots, err := v.slots(q, bucketResults)
		if err != nil {
			return err
		}
		if !oldestFirst {
			slices.Reverse(slots)
		}
		for len(slots) > 0 {
			n := slices.IndexFunc(slots, func(at slot) bool { return at.hour != slots[0].hour })
			if n < 0 {
				n = len(slots)
			}
			if err := v.hour(slots[:n], q, oldestFirst, f); err != nil {
				return err
			}
			slots = slots[n:]
		}
		return nil
	})
	if errors.Is(err, errEnough) {
		return nil
	}
	return err
}

// mayHaveFailed reports whether a slot may contain failed results. It uses the hourly statistics if available, to
// avoid decompressing results.
func (v *view) mayHaveFailed(at slot) bool {
	b := v.tx.Bucket(bucketHours).Get(at.key())
	var f Figures
	return b == nil || f.parse(b, true) != nil || f.Errors() > 0
}

// hour calls f with the results of several series in one hour.
func (v *view) hour(slots []slot, q Query, oldestFirst bool, f func(*probe.Result) bool) error {
	type found struct {
		row
		series uint32
	}
	var all []found
	for _, at := range slots {
		var rows []row
		if b := v.tx.Bucket(bucketResults).Get(at.key()); b != nil && (!q.Failed || v.mayHaveFailed(at)) {
			var err error
			if rows, err = v.s.zip.unpack(b); err != nil {
				return fmt.Errorf("%s at %s: %w", v.names[at.series].Probe, startOf(at.hour), err)
			}
		}
		for _, b := range v.batches {
			rows = append(rows, b.slots[at]...)
		}
		for _, w := range rows {
			if (!q.Failed || w.failed()) && q.covers(w.time(at.hour)) {
				all = append(all, found{w, at.series})
			}
		}
	}
	slices.SortStableFunc(all, func(a, b found) int {
		by := cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.series, b.series))
		if !oldestFirst {
			by = -by
		}
		return by
	})
	hour := slots[0].hour
	for _, x := range all {
		r, err := x.decode(hour, v.names[x.series])
		if err != nil {
			return fmt.Errorf("%s at %s: %w", v.names[x.series].Probe, x.time(hour), err)
		}
		if !f(r) {
			return errEnough
		}
	}
	return nil
}

// Point contains the statistics for a step of time.
type Point struct {
	From time.Time
	Figures
}
