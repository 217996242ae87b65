package series

import (
	"fmt"
	"maps"
	"slices"

	"go.etcd.io/bbolt"
)

// dayHours is the number of hours in a day. To make queries over months fast, the database also stores statistics for
// each UTC day. They always equal the sum of the day's hours, and use the key of its first hour.

const dayHours = 24

func dayOf(hour uint32) uint32 { return hour - hour%dayHours }

// sumDaysOf recomputes the daily statistics for each day that contains one of the slots.
func sumDaysOf(tx *bbolt.Tx, slots []slot) error {
	done := map[slot]bool{}
	for _, at := range slots {
		at.hour = dayOf(at.hour)
		if done[at] {
			continue
		}
		done[at] = true
		if err := sumDay(tx, at); err != nil {
			return fmt.Errorf("the day that begins at %s: %w", startOf(at.hour), err)
		}
	}
	return nil
}

// sumDay recomputes one day's statistics from its hours. at is the slot of the day's first hour.
func sumDay(tx *bbolt.Tx, at slot) error {
	var sum, one Figures
	for i := range uint32(dayHours) {
		b := tx.Bucket(bucketHours).Get(slot{at.hour + i, at.series}.key())
		if b == nil {
			continue
		}
		if err := one.parse(b, false); err != nil {
			return err
		}
		sum.Merge(&one)
	}
	if sum.Runs+sum.Missed == 0 {
		return tx.Bucket(bucketDays).Delete(at.key())
	}
	return tx.Bucket(bucketDays).Put(at.key(), sum.append(nil))
}

// sumDays recomputes the daily statistics for the hours in [from, end). It is used to upgrade a history that has no
// daily statistics, and after old hours were removed.
func sumDays(tx *bbolt.Tx, from, end uint32) error {
	days := map[slot]bool{}
	err := scan(tx.Bucket(bucketHours), dayOf(from), end, func(at slot, _ []byte) error {
		days[slot{dayOf(at.hour), at.series}] = true
		return nil
	})
	if err != nil {
		return err
	}
	return sumDaysOf(tx, slices.SortedFunc(maps.Keys(days), slot.compare))
}
