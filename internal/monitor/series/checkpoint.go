package series

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"time"

	"go.etcd.io/bbolt"
)

// Checkpoint moves appended results to the database, updates the statistics and syncs the file. Call it at least
// once an hour.
func (s *Store) Checkpoint() error {
	s.folding.Lock()
	defer s.folding.Unlock()
	for range 2 { // first the rest of a failed call, then new results
		if s.old == nil {
			if err := s.rotate(); err != nil || s.old == nil {
				return err
			}
		}
		if err := s.writeBatch(); err != nil {
			return err
		}
		old := s.old
		s.old = nil
		if err := old.drop(); err != nil {
			return fmt.Errorf("remove a write-ahead log: %w", err)
		}
	}
	return nil
}

// rotate starts a new write-ahead log if the current one is not empty.
func (s *Store) rotate() error {
	s.appending.Lock()
	defer s.appending.Unlock()
	if s.inbox == nil {
		return errClosed
	}
	if s.inbox.size == 0 {
		return nil
	}
	next, err := newInbox(s.o.Dir, s.inbox.number+1)
	if err != nil {
		return fmt.Errorf("create a write-ahead log: %w", err)
	}
	s.old = s.inbox
	s.inbox = next
	s.mu.Lock()
	defer s.mu.Unlock()
	s.leaving = s.pending
	s.pending = &batch{number: next.number, slots: map[slot][]row{}}
	return nil
}

// writeBatch writes the batch of the old log to the database in one transaction.
func (s *Store) writeBatch() error {
	s.mu.Lock()
	batch := s.leaving
	names := slices.Clone(s.names)
	s.mu.Unlock()
	slots := slices.SortedFunc(maps.Keys(batch.slots), slot.compare)
	err := s.db.Update(func(tx *bbolt.Tx) error {
		series := tx.Bucket(bucketSeries)
		stored := uint32(0)
		if k, _ := series.Cursor().Last(); len(k) == 4 {
			stored = binary.BigEndian.Uint32(k)
		}
		for id := stored + 1; int(id) < len(names); id++ {
			val := appendText(appendText(nil, names[id].Probe), names[id].Location)
			if err := series.Put(binary.BigEndian.AppendUint32(nil, id), val); err != nil {
				return err
			}
		}
		for _, at := range slots {
			if err := s.addToSlot(tx, at, batch.slots[at], names[at.series]); err != nil {
				return fmt.Errorf("%s at %s: %w", names[at.series].Probe, startOf(at.hour), err)
			}
		}
		if err := sumDaysOf(tx, slots); err != nil {
			return err
		}
		return setNumber(tx, metaFolded, batch.number)
	})
	if err != nil {
		return fmt.Errorf("write the history: %w", err)
	}
	s.mu.Lock()
	s.leaving = nil
	s.mu.Unlock()
	return nil
}

// addToSlot adds results to an hour and updates its statistics.
func (s *Store) addToSlot(tx *bbolt.Tx, at slot, fresh []row, of Series) error {
	rows, err := s.zip.unpack(tx.Bucket(bucketResults).Get(at.key()))
	if err != nil {
		return err
	}
	f, err := s.zip.readFigures(tx, at)
	if err != nil {
		return err
	}
	for _, w := range fresh {
		i, known := slices.BinarySearchFunc(rows, w.at, func(x row, at uint32) int { return cmp.Compare(x.at, at) })
		if known {
			continue
		}
		r, err := w.decode(at.hour, of)
		if err != nil {
			return err
		}
		rows = slices.Insert(rows, i, w)
		f.sum.Add(r)
		f.minutes.at(w.time(at.hour).Minute()).Add(r)
	}
	if err := tx.Bucket(bucketResults).Put(at.key(), s.zip.pack(rows)); err != nil {
		return err
	}
	if err := updateLatest(tx, at, fresh); err != nil {
		return err
	}
	return s.zip.writeFigures(tx, at, f)
}

// stored holds one hour's statistics as they are in the database. The per-minute statistics expire earlier than the
// hourly sum. The field coarse is true if only the sum is left.
type stored struct {
	minutes hour
	sum     Figures
	coarse  bool
}

func (z zipper) readFigures(tx *bbolt.Tx, at slot) (*stored, error) {
	f := &stored{}
	minutes := tx.Bucket(bucketMinutes).Get(at.key())
	sum := tx.Bucket(bucketHours).Get(at.key())
	if sum == nil {
		return f, nil
	}
	if err := f.sum.parse(sum, false); err != nil {
		return nil, err
	}
	if f.coarse = minutes == nil; f.coarse {
		return f, nil
	}
	return f, z.unpackMinutes(minutes, &f.minutes)
}

func (z zipper) unpackMinutes(b []byte, to *hour) error {
	b, err := z.out.DecodeAll(b, nil)
	if err != nil {
		return fmt.Errorf("statistics are damaged: %w", err)
	}
	return to.parse(b)
}

func (z zipper) writeFigures(tx *bbolt.Tx, at slot, f *stored) error {
	if err := tx.Bucket(bucketHours).Put(at.key(), f.sum.append(nil)); err != nil || f.coarse {
		return err
	}
	if err := tx.Bucket(bucketQuarters).Put(at.key(), f.minutes.quarters().append(nil)); err != nil {
		return err
	}
	return tx.Bucket(bucketMinutes).Put(at.key(), z.in.EncodeAll(f.minutes.append(nil), nil))
}

// Sweep removes expired data.
func (s *Store) Sweep(now time.Time) error {
	s.folding.Lock()
	defer s.folding.Unlock()
	err := s.db.Update(func(tx *bbolt.Tx) error {
		for _, x := range []struct {
			bucket []byte
			keep   time.Duration
		}{
			{bucketResults, max(s.o.Failed, s.o.Results)}, {bucketMinutes, s.o.Minutes},
			{bucketQuarters, s.o.Minutes}, {bucketHours, s.o.Hours}, {bucketDays, s.o.Hours},
		} {
			end := slot{hour: hourOf(now.Add(-x.keep))}.key()
			c := tx.Bucket(x.bucket).Cursor()
			for k, _ := c.First(); k != nil && bytes.Compare(k, end) < 0; k, _ = c.First() {
				if err := c.Delete(); err != nil {
					return err
				}
			}
		}
		// The first remaining day has lost some hours.
		first := hourOf(now.Add(-s.o.Hours))
		if err := sumDays(tx, first, dayOf(first)+dayHours); err != nil {
			return err
		}
		if err := sweepLatest(tx, first); err != nil {
			return err
		}
		if err := sweepEvents(tx, now.Add(-s.o.Events), number(tx, metaEvents)); err != nil {
			return err
		}
		return s.thin(tx, hourOf(now.Add(-s.o.Results)))
	})
	if err != nil {
		return fmt.Errorf("remove old results: %w", err)
	}
	return nil
}

// thin removes successful results from all hours before end.
func (s *Store) thin(tx *bbolt.Tx, end uint32) error {
	from := number(tx, metaThinned)
	if from >= end {
		return nil
	}
	b := tx.Bucket(bucketResults)
	left := map[slot][]byte{} // nil if no result has failed
	err := scan(b, from, end, func(at slot, val []byte) error {
		rows, err := s.zip.unpack(val)
		left[at] = nil
		if rows = slices.DeleteFunc(rows, func(w row) bool { return !w.failed() }); len(rows) > 0 {
			left[at] = s.zip.pack(rows)
		}
		return err
	})
	if err != nil {
		return err
	}
	for at, val := range left {
		if val == nil {
			err = b.Delete(at.key())
		} else {
			err = b.Put(at.key(), val)
		}
		if err != nil {
			return err
		}
	}
	return setNumber(tx, metaThinned, end)
}
