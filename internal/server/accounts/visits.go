package accounts

import (
	"cmp"
	"strings"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
)

// Visit is a successful connection by a stored user.
type Visit struct {
	At                time.Time
	ClientID, Address string

	password string // the hash that the user had then
}

// recentUsers is the minimum number of users whose last visit is remembered.
const recentUsers = 1024

// visits holds the last visit of each recent user. It bounds its size by keeping only two generations of entries. The
// map key includes the user's ID, so that a new user does not inherit the visit of a removed user with the same name.
type visits struct {
	mu           sync.Mutex
	newer, older map[visitor]Visit
}

type visitor struct {
	id   uint64
	name string
}

// Connected records that a client has connected.
func (s *Service) Connected(c *broker.Client, now time.Time) {
	u := s.o.Table.User(c.Username)
	v := &s.visits
	if u == nil {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.newer == nil || len(v.newer) == recentUsers {
		v.newer, v.older = map[visitor]Visit{}, v.newer
	}
	v.newer[visitor{u.ID, u.Name}] = Visit{now, strings.Clone(phrase.Shorten(c.ID, 256)), c.Address, u.Password}
}

// LastVisit returns the last connection of a user to this node. It is zero if none is known.
func (s *Service) LastVisit(user string) Visit {
	u := s.o.Table.User(user)
	v := &s.visits
	if u == nil {
		return Visit{}
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	return cmp.Or(v.newer[visitor{u.ID, u.Name}], v.older[visitor{u.ID, u.Name}])
}

// PasswordState says whether a user has logged in at this node with its current password. It is "used" or "unused", or
// empty if there is no such user.
func (s *Service) PasswordState(user string) string {
	u := s.o.Table.User(user)
	if u == nil {
		return ""
	}
	if last := s.LastVisit(user); !last.At.IsZero() && last.password == u.Password && u.OldPassword == "" {
		return "used"
	}
	return "unused"
}
