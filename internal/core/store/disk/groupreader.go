package disk

import (
	"errors"

	"github.com/cockroachdb/pebble/v2"
)

// An iterator also reads blocks that it does not need, and fails at a damaged block. Get reads less: it stops at the
// newest record, or at a range deletion. So if iterating over a range fails, the engine bisects the range, and finally
// looks up its keys one by one.

// maxPlainRange is the length at which a damaged range is no longer bisected, and its keys are looked up one by one.
const maxPlainRange = 32

// groupReader reads the targets record of every group in order, working around damaged blocks. It passes the records to
// a callback, which returns how many entries the group has.
type groupReader struct {
	db   *pebble.DB
	next uint64 // the first number that was not read yet
	each func(key, val []byte) (entries uint64, err error)
}

// readUpTo reads the groups whose first message number is below end. A damaged block causes an error only if the block
// may hide a group that still has messages.
func (r *groupReader) readUpTo(end uint64) error {
	if r.next >= end {
		return nil
	}
	damage := eachGroup(r.db, between(messageKey(r.next, kindTargets), messageKey(end, kindTargets)), r.group)
	switch {
	case damage == nil:
		r.next = max(r.next, end)
		return nil
	case !pebble.IsCorruptionError(damage):
		return damage
	case r.next < end && end-r.next > maxPlainRange:
		if err := r.readUpTo(r.next + (end-r.next)/2); err != nil {
			return err
		}
		return r.readUpTo(end)
	}
	return r.lookUpTo(end, damage)
}

// lookUpTo reads the groups whose first message number is below end, using one lookup per key instead of an iterator.
// If a message may exist but the record of its group is unreadable, lookUpTo returns the error that the caller passed
// in.
func (r *groupReader) lookUpTo(end uint64, damage error) error {
	for r.next < end {
		key := messageKey(r.next, kindTargets)
		if val, err := getRecord(r.db, string(key)); err == nil {
			if _, err := r.group(key, val); err != nil {
				return err
			}
			continue
		}
		if _, err := getRecord(r.db, string(messageKey(r.next, kindMessage))); !errors.Is(err, pebble.ErrNotFound) {
			return damage
		}
		r.next++
	}
	return nil
}

func (r *groupReader) group(key, val []byte) (entries uint64, err error) {
	entries, err = r.each(key, val)
	r.next = sidOf(key) + entries
	return entries, err
}
