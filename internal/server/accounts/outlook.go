package accounts

import (
	"slices"

	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/access/auth"
)

// Outlook is a preview of the users and their rights after a change.
type Outlook struct {
	*acl.Authorizer
	change *draft
}

func (d *draft) outlook() Outlook { return Outlook{d.s.o.Rules.With(d), d} }

// Removes reports whether the change removes a user with its sessions.
func (o Outlook) Removes(user string) bool {
	before := o.change.s.o.Table.User(user)
	return before != nil && !auth.IsOfFile(before) && o.change.User(user) == nil
}

// Concerns reports whether the change touches a stored user or one of its roles.
func (o Outlook) Concerns(user string) bool {
	if _, changed := o.change.users[user]; changed {
		return true
	}
	u := o.change.User(user)
	return u != nil && slices.ContainsFunc(u.Roles, func(role string) bool {
		_, changed := o.change.roles[role]
		return changed
	})
}
