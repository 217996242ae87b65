package identity

import (
	"strings"
	"sync/atomic"

	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// A user's ID is a version number of its catalog, and is meaningless in another catalog. A user who moves therefore
// gets a new ID, as if newly added.

// MovedValue returns the value to store when r is copied to another catalog. For a user, it clears the ID so that a new
// ID is assigned.
func MovedValue(r store.Record) []byte {
	u := UserOf(r)
	if u == nil { // Table.Apply reports a damaged user
		return r.Value
	}
	u.ID = 0
	return u.Value()
}

// IDIn returns the ID that a user has in a catalog, or 0 if it has no such user.
func IDIn(c store.Catalog, name string) (uint64, error) {
	r, err := c.Get(UserKey(name))
	if err != nil || r.Version == 0 {
		return 0, err
	}
	u, err := parseUser(name, r, parseProfile)
	if err != nil {
		return 0, err
	}
	return u.ID, nil
}

// PasswordOf returns the hash of the password in the record of a user, or "".
func PasswordOf(r store.Record) string {
	u := UserOf(r)
	if u == nil {
		return ""
	}
	return u.Password
}

// IsNote reports whether key belongs to a bookkeeping record, such as the note that a user was removed. Such records
// grant no access.
func IsNote(key string) bool {
	rest, isOurs := strings.CutPrefix(key, Prefix)
	kind, _, _ := strings.Cut(rest, "/")
	return isOurs && (kind == goneKind || kind == removedKind || kind == unshownKind)
}

// Follower is the part of a store.Catalog that HasUsers needs.
type Follower interface {
	Follow(prefix string, f func([]store.Record)) error
}

// HasUsers reports whether a catalog has a stored user.
func HasUsers(c Follower) (bool, error) {
	var found atomic.Bool // later changes reach the function, too
	err := c.Follow(UserKey(""), func([]store.Record) { found.Store(true) })
	return found.Load(), err
}
