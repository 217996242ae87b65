// Package identity holds the users, roles and API tokens that are kept in the store. Packages auth and acl read them,
// and package accounts changes them.
//
// A Table follows the records of a store.Catalog, whose format is in records.go. Start reading at Table.
package identity

import (
	"fmt"
	"hash/maphash"
	"iter"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// Directory finds users and roles by name. It returns nil for unknown ones.
type Directory interface {
	User(name string) *User
	Role(name string) *Role
}

// Table is an in-memory copy of the stored users, roles and tokens, and implements Directory. It is safe for concurrent
// use, and the values it returns are immutable.
type Table struct {
	seed     maphash.Seed
	shards   [64]shard
	roles    sync.Map // *Role by name
	tokens   sync.Map // *Token by name
	gone     sync.Map // the version of each record with a GoneKey
	removals sync.Map // *Removal by name
	unshown  sync.Map // the version of each record with an UnshownKey, by batch
	bindings bindings
	version  atomic.Uint64
	chosen   atomic.Pointer[string] // see ChosenPassword

	profiles map[string]*Profile // by their text; only Apply uses it
}

// NewTable returns an empty table.
func NewTable() *Table {
	t := &Table{seed: maphash.MakeSeed(), profiles: map[string]*Profile{}}
	t.bindings.users = map[string][]string{}
	for i := range t.shards {
		t.shards[i].resize(4)
	}
	return t
}

// shard returns the shard that is responsible for name, and the hash to use within that shard.
func (t *Table) shard(name string) (*shard, uint32) {
	h := maphash.String(t.seed, name)
	return &t.shards[h%uint64(len(t.shards))], uint32(h >> 32)
}

// User implements Directory. A nil Table has no users.
func (t *Table) User(name string) *User {
	if t == nil || name == "" {
		return nil
	}
	s, hash := t.shard(name)
	s.mu.RLock()
	u := s.users[s.place(hash, name)]
	s.mu.RUnlock()
	return u
}

// Role implements Directory.
func (t *Table) Role(name string) *Role { return find[Role](&t.roles, name) }

// Token returns the token with this name, or nil.
func (t *Table) Token(name string) *Token { return find[Token](&t.tokens, name) }

func find[T any](m *sync.Map, name string) *T {
	x, _ := m.Load(name)
	found, _ := x.(*T)
	return found
}

// Users yields all users, in no particular order.
func (t *Table) Users(yield func(*User) bool) {
	var some []*User
	for i := range t.shards {
		s := &t.shards[i]
		s.mu.RLock()
		some = append(some[:0], s.users...)
		s.mu.RUnlock()
		for _, u := range some {
			if u != nil && !yield(u) {
				return
			}
		}
	}
}

// CountUsers returns the number of users.
func (t *Table) CountUsers() (n int) {
	for i := range t.shards {
		s := &t.shards[i]
		s.mu.RLock()
		n += s.count
		s.mu.RUnlock()
	}
	return n
}

// Roles yields all roles, in no particular order.
func (t *Table) Roles() iter.Seq[*Role] { return all[Role](&t.roles) }

// Tokens yields all tokens, in no particular order.
func (t *Table) Tokens() iter.Seq[*Token] { return all[Token](&t.tokens) }

func all[T any](m *sync.Map) iter.Seq[*T] {
	return func(yield func(*T) bool) { m.Range(func(_, x any) bool { return yield(x.(*T)) }) }
}

// ChosenPassword returns the hash of an arbitrary password that was chosen by a person, or "" if there is none. Logins
// of unknown users are checked against it, so that they take as long as logins of existing users.
func (t *Table) ChosenPassword() string {
	if h := t.chosen.Load(); h != nil {
		return *h
	}
	return ""
}

// Removed reports whether the user with this name and ID was removed. A cluster node may learn of a new user's session
// before it learns of the user, so an ID newer than the table does not count as removed.
func (t *Table) Removed(name string, id uint64) bool {
	known := t.version.Load() >= id // first, because Apply sets it last
	u := t.User(name)
	return known && (u == nil || u.ID != id)
}

// Gone returns the version of the marker record for a removed password-file user, or 0 if there is none. key comes from
// GoneKey.
func (t *Table) Gone(key string) uint64 {
	x, _ := t.gone.Load(key)
	version, _ := x.(uint64)
	return version
}

// Unshown returns the version of the record that marks a batch of passwords as possibly never shown, or 0 if the batch
// is not marked.
func (t *Table) Unshown(batch string) uint64 {
	x, _ := t.unshown.Load(batch)
	version, _ := x.(uint64)
	return version
}

// UnshownBatches yields each batch of passwords that is marked as possibly never shown, with the version of its marker
// record.
func (t *Table) UnshownBatches(yield func(batch string, version uint64) bool) {
	t.unshown.Range(func(batch, version any) bool { return yield(batch.(string), version.(uint64)) })
}

// Version returns the catalog version up to which the table is current.
func (t *Table) Version() uint64 { return t.version.Load() }

// Reached records that the table contains all changes up to the given catalog version. It must return before Apply is
// called with later changes.
func (t *Table) Reached(version uint64) {
	for old := t.version.Load(); old < version; old = t.version.Load() {
		if t.version.CompareAndSwap(old, version) {
			return
		}
	}
}

// Effect says what a change means for connected clients.
type Effect uint8

// The effects, which can be combined.
const (
	// Added means that there is a new user.
	Added Effect = 1 << iota
	// Revoked means that a user's existing connections may no longer be allowed.
	Revoked
	// Rights means that a user's permissions may have changed.
	Rights
)

// Apply updates the table from records whose keys start with Prefix. Calls must not overlap. An unreadable user or
// token is dropped, and the error names the first such record. An unreadable role is kept, and denies everything.
func (t *Table) Apply(records []store.Record) (effect Effect, err error) {
	var newest uint64
	for _, r := range records {
		newest = max(newest, r.Version)
		var wrong error
		switch kind, name, _ := strings.Cut(strings.TrimPrefix(r.Key, Prefix), "/"); {
		case kind == userKind:
			var u *User
			if len(r.Value) > 0 {
				u, wrong = parseUser(name, r, t.profile)
			}
			effect |= t.setUser(name, u)
		case kind == roleKind && len(r.Value) == 0:
			t.roles.Delete(name) // no user has it, but credentials may name it
			effect |= Rights
		case kind == roleKind:
			t.roles.Store(name, &Role{Name: name, Rules: string(r.Value), Version: r.Version})
			effect |= Rights
		case kind == goneKind && len(r.Value) == 0:
			t.gone.Delete(r.Key)
		case kind == goneKind:
			t.gone.Store(r.Key, r.Version)
		case kind == removedKind:
			t.setRemoval(name, r)
			effect |= Revoked
		case kind == unshownKind && len(r.Value) == 0:
			t.unshown.Delete(name)
		case kind == unshownKind:
			t.unshown.Store(name, r.Version)
		case kind == tokenKind:
			var x *Token
			if len(r.Value) > 0 {
				x, wrong = parseToken(name, r)
			}
			if x == nil {
				t.tokens.Delete(name)
			} else {
				t.tokens.Store(name, x)
			}
		}
		if wrong != nil && err == nil {
			err = fmt.Errorf("record %q: %w", r.Key, wrong)
		}
	}
	t.Reached(newest)
	return effect, err
}

// setUser replaces a user, or removes it if u is nil.
func (t *Table) setUser(name string, u *User) (effect Effect) {
	s, hash := t.shard(name)
	s.mu.Lock()
	old := s.set(hash, name, u)
	s.mu.Unlock()
	t.bindings.replace(old, u)
	if u != nil && u.Password != "" && !IsFastHash(u.Password) {
		t.chosen.Store(new(u.Password))
	}
	switch {
	case old == nil:
		return Added
	case u == nil || u.ID != old.ID:
		return Revoked | Rights
	case !slices.Equal(u.Roles, old.Roles) || !slices.Equal(u.Attributes, old.Attributes) || u.Disabled != old.Disabled:
		return Revoked | Rights
	}
	return Revoked
}
