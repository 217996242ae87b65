package identity

import "sync"

// shard is a hash table of users, with linear probing. It needs half the memory of a Go map. It also keeps the hashes,
// because rehashing names as it grows would take a third of the startup time with a million users.
//
// users and hashes have the same length, and at least a quarter of the slots are free, so every probe ends. Callers
// hold mu.
type shard struct {
	mu     sync.RWMutex
	users  []*User  // nil: a free place; the length is a power of two
	hashes []uint32 // of their names
	count  int
	_      [48]byte // all event loops lock shards, so no two share a cache line
}

// place returns the slot that holds the named user, or the free slot where the user would be inserted.
func (s *shard) place(hash uint32, name string) int {
	mask := len(s.users) - 1
	i := int(hash) & mask
	for s.users[i] != nil && (s.hashes[i] != hash || s.users[i].Name != name) {
		i = (i + 1) & mask
	}
	return i
}

// set replaces a user, or removes it if u is nil.
func (s *shard) set(hash uint32, name string, u *User) (old *User) {
	i := s.place(hash, name)
	old = s.users[i]
	s.users[i] = u
	s.hashes[i] = hash
	switch mask := len(s.users) - 1; {
	case old == nil && u != nil:
		s.count++
		if s.count > len(s.users)/4*3 {
			s.resize(2 * len(s.users))
		}
	case old != nil && u == nil:
		s.count--
		// Reinsert the users that follow, because a probe for them would stop at the new gap.
		for i = (i + 1) & mask; s.users[i] != nil; i = (i + 1) & mask {
			u = s.users[i]
			s.users[i] = nil
			s.insert(s.hashes[i], u)
		}
	}
	return old
}

// insert puts a user that is not in the shard at the first free place.
func (s *shard) insert(hash uint32, u *User) {
	mask := len(s.users) - 1
	i := int(hash) & mask
	for s.users[i] != nil {
		i = (i + 1) & mask
	}
	s.users[i] = u
	s.hashes[i] = hash
}

func (s *shard) resize(places int) {
	users := s.users
	hashes := s.hashes
	s.users = make([]*User, places)
	s.hashes = make([]uint32, places)
	for i, u := range users {
		if u != nil {
			s.insert(hashes[i], u)
		}
	}
}
