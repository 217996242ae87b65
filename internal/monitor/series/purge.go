package series

import (
	"fmt"
	"time"

	"go.etcd.io/bbolt"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// Purge excludes the runs that q selects from the adjusted availability, and returns how many runs it excluded. This is
// useful if the monitor itself caused the failures. The runs still count in all other statistics.
//
// The query's period is extended to whole minutes. Where only hourly statistics are left, an hour is purged only if it
// lies completely within the period.
func (s *Store) Purge(q Query) (runs uint64, err error) {
	if err := s.Checkpoint(); err != nil { // move all results to the database
		return 0, err
	}
	s.folding.Lock()
	defer s.folding.Unlock()
	q, _ = q.whole(0)
	var slots []slot
	if err := s.view(q, func(v *view) (err error) { slots, err = v.slots(q, bucketHours); return err }); err != nil {
		return 0, err
	}
	err = s.db.Update(func(tx *bbolt.Tx) error {
		for _, at := range slots {
			n, err := s.purgeSlot(tx, at, q)
			if err != nil {
				return err
			}
			runs += n
		}
		return sumDaysOf(tx, slots)
	})
	if err != nil {
		return 0, fmt.Errorf("purge: %w", err)
	}
	return runs, nil
}

func (s *Store) purgeSlot(tx *bbolt.Tx, at slot, q Query) (runs uint64, err error) {
	f, err := s.zip.readFigures(tx, at)
	if err != nil {
		return 0, err
	}
	begin := startOf(at.hour)
	if f.coarse {
		if begin.Before(q.From) || begin.Add(time.Hour).After(q.To) {
			return 0, nil
		}
		return f.sum.exclude(), s.zip.writeFigures(tx, at, f)
	}
	for i, m := range f.minutes {
		if m != nil && q.covers(begin.Add(time.Duration(i)*time.Minute)) {
			f.sum.ExcludedFailed += m.Errors() - m.ExcludedFailed
			f.sum.Matched -= min(m.Matched, f.sum.Matched)
			f.sum.Unseen -= min(m.Unseen, f.sum.Unseen)
			runs += m.exclude()
		}
	}
	f.sum.ExcludedRuns += runs
	if err := s.zip.writeFigures(tx, at, f); err != nil {
		return 0, err
	}
	return runs, s.markPurged(tx, at, q)
}

// markPurged marks the results as excluded.
func (s *Store) markPurged(tx *bbolt.Tx, at slot, q Query) error {
	rows, err := s.zip.unpack(tx.Bucket(bucketResults).Get(at.key()))
	if len(rows) == 0 {
		return err
	}
	for i, w := range rows {
		if !q.covers(w.time(at.hour)) {
			continue
		}
		if err := rows[i].edit(at.hour, func(r *probe.Result) { r.Excluded = Purged }); err != nil {
			return err
		}
	}
	return tx.Bucket(bucketResults).Put(at.key(), s.zip.pack(rows))
}
