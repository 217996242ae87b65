package identity

import (
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// Removal records that a user was removed. It is kept even after the name is given to a new user.
type Removal struct {
	Version uint64   // catalog version of the latest removal
	Barred  []string // authentication methods that may not accept the name while no user has it
}

// RemovalKey returns the key of the Removal for a user name. It sorts before UserKey, so that a Table learns of the
// removal before the user disappears.
func RemovalKey(name string) string { return Prefix + removedKind + "/" + name }

// Value encodes the removal as the format version 1 followed by the barred methods, separated by spaces.
func (r *Removal) Value() []byte {
	return []byte(strings.Join(slices.Concat([]string{"1"}, r.Barred), " "))
}

// Removal returns the last removal of a user with this name, or nil.
func (t *Table) Removal(name string) *Removal { return find[Removal](&t.removals, name) }

// RemovedNames yields the names that have a Removal, in no particular order.
func (t *Table) RemovedNames(yield func(string) bool) {
	t.removals.Range(func(name, _ any) bool { return yield(name.(string)) })
}

// RemovedSince reports whether a user with this name was removed later than the given catalog version.
func (t *Table) RemovedSince(name string, version uint64) bool {
	r := t.Removal(name)
	return r != nil && r.Version > version
}

func (t *Table) setRemoval(name string, r store.Record) {
	fields := strings.Fields(string(r.Value))
	if len(fields) == 0 {
		t.removals.Delete(name)
		return
	}
	t.removals.Store(strings.Clone(name), &Removal{Version: r.Version, Barred: fields[1:]})
}
