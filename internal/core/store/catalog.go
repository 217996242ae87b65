package store

import (
	"context"
	"errors"
)

// Catalog keeps small records for the program around the broker, such as users, roles and keys. It does not look into
// them. In a cluster all nodes have the same records. Its methods block, and are safe for concurrent use.
type Catalog interface {
	// Change applies all edits or none, and returns their version. It returns when they are durable, and when the
	// followers here and on all reachable nodes have got them. If ctx ends first, they may still be applied.
	Change(ctx context.Context, c Change) (version uint64, err error)
	// Follow calls f for the records whose keys begin with prefix, in portions and ordered by key, and then returns.
	// Afterwards f gets these records of each change, in the order of the changes and after they are durable. A removed
	// record has no Value. Calls of f do not overlap. f must return soon, keep no Value, and call neither the Catalog
	// nor the Engine. A node that was cut off for long gets the sum of the changes that it has missed, in portions and
	// ordered by key.
	Follow(prefix string, f func([]Record)) error
	// Get returns a record. Its Version is 0 if there is none.
	Get(key string) (Record, error)
	// Audit calls f for the audit entries of the changes before a version, newest first, until f returns false. 0
	// begins with the newest. f must keep no entry.
	Audit(before uint64, f func(version uint64, entry []byte) bool) error
}

// Record is a record of a Catalog.
type Record struct {
	Key   string
	Value []byte
	// Version is the number of the change that wrote the record. Changes are numbered from 1, without gaps.
	Version uint64
}

// Change is what Catalog.Change applies.
type Change struct {
	Edits []Edit // each key at most once
	// Audit describes the change, unless it is nil. The entries of the last MaxAudit changes are kept.
	Audit []byte
	// Revokes marks a change that takes access away, or records a loss. It is also accepted while the disk is full.
	Revokes bool
}

// Edit writes or removes a record.
type Edit struct {
	Key    string
	Value  []byte // empty: the record is removed
	Expect uint64 // the Version that the record must have; 0: it must not exist
}

const (
	// MaxChange limits the bytes of the keys, the values and the audit entry of a Change.
	MaxChange = 16 << 20
	// MaxAudit is the number of changes whose audit entries are kept.
	MaxAudit = 100_000
)

// ErrStale refuses a Change, because a record has another version than its Edit expects.
var ErrStale = errors.New("someone else has changed it meanwhile")

// Cataloger is implemented by an Engine that has a Catalog.
type Cataloger interface{ Catalog() Catalog }
