package accounts

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// Entry is an entry of the audit trail, which stores it as JSON. It contains no secrets.
type Entry struct {
	Version uint64    `json:"-"`
	Time    time.Time `json:"time"`
	Who     string    `json:"who"`
	Address string    `json:"address,omitempty"`
	Changes []Change  `json:"changes"`
	More    int       `json:"more,omitempty"` // changes of an import that are not described
}

// Change describes a user, role or token before and after a change. Before is empty for an addition, and After is empty
// for a removal.
type Change struct {
	Of     string `json:"of"` // user, role, token, probe, receiver or forward
	Name   string `json:"name"`
	Before string `json:"before,omitempty"`
	After  string `json:"after,omitempty"`
}

// maxDescribed is the size in bytes at which an audit entry stops describing changes and only counts them.
const maxDescribed = 16 << 10

func newEntry(now time.Time, by Actor, steps []step) Entry {
	e := Entry{Time: now.UTC().Truncate(time.Second), Who: by.Name, Address: by.Address}
	size := 0
	for _, x := range steps {
		switch {
		case x.describe == nil:
		case size >= maxDescribed:
			e.More++
		default:
			c := x.describe()
			e.Changes = append(e.Changes, c)
			size = size + len(c.Name) + len(c.Before) + len(c.After)
		}
	}
	return e
}

// describeUserChange describes how the user old became u. Either may be nil.
func describeUserChange(old, u *identity.User) Change {
	c := Change{Of: "user", Name: cmp.Or(old, u).Name, Before: describeUser(old), After: describeUser(u)}
	if old != nil && u != nil && u.Password != old.Password {
		c.After += ", new password"
	}
	return c
}

// describeUser summarizes a user for the audit trail. It returns "" if u is nil.
func describeUser(u *identity.User) string {
	if u == nil {
		return ""
	}
	parts := []string{"roles [" + strings.Join(u.Roles, " ") + "]"}
	add := func(is bool, text string) {
		if is {
			parts = append(parts, text)
		}
	}
	for _, a := range u.Attributes {
		add(true, a.Name+"="+a.Value)
	}
	add(u.Kind != "", "kind "+u.Kind)
	add(u.ClientID != "", fmt.Sprintf("client %q", u.ClientID))
	add(len(u.Methods) > 0, "methods ["+strings.Join(u.Methods, " ")+"]")
	add(u.Plain, "plain")
	add(u.Disabled, "disabled")
	add(u.OldPassword != "", "two passwords")
	return strings.Join(parts, ", ")
}

func describeToken(x *identity.Token) string {
	if x.Owner != nil {
		return "rights of the user " + x.Owner.Name
	}
	if x.Scope == nil {
		return "role " + x.Role
	}
	return fmt.Sprintf("role %s, users %v, grants %v", x.Role, x.Scope.Users, x.Scope.Grants)
}

// NoteBackup adds the download or the restore of a backup to the audit trail, even while the disk is full.
func (s *Service) NoteBackup(ctx context.Context, by Actor, file, what string) error {
	describe := func() Change { return Change{Of: "backup", Name: file, After: what} }
	entry, err := json.Marshal(newEntry(time.Now(), by, []step{{describe: describe}}))
	if err == nil {
		_, err = s.catalog.Change(ctx, store.Change{Audit: entry, Revokes: true})
	}
	return err
}

// Audit calls f for each entry of the audit trail, newest first, until f returns false. If the parameter before is not
// 0, only entries with a lower version are visited.
func (s *Service) Audit(before uint64, f func(Entry) bool) error {
	return s.catalog.Audit(before, func(version uint64, text []byte) bool {
		e := Entry{Version: version}
		return json.Unmarshal(text, &e) != nil || len(e.Changes) == 0 || f(e) // other parts of the program have entries, too
	})
}
