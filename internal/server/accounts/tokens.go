package accounts

import (
	"context"
	"crypto/sha256"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// AddToken stores an API token with the given API role and secret. scope may be nil, and user may be empty.
func (s *Service) AddToken(ctx context.Context, by Actor, name, role, secret string, scope *identity.Scope, user string) error {
	x := identity.Token{Name: name, Role: role, Hash: sha256.Sum256([]byte(secret))}
	if scope != nil {
		x.Scope = &identity.Scope{Users: names(scope.Users), Grants: names(scope.Grants)}
	}
	return s.change(ctx, by, false, func(d *draft) error {
		if s.o.Table.Token(name) != nil {
			return refuse(ErrConflict, "remove it first", "a token %q already exists", name)
		}
		if err := d.checkScope(x.Scope); err != nil {
			return err
		}
		if u := s.o.Table.User(user); u != nil {
			x.Owner = &identity.Owner{Name: u.Name, ID: u.ID}
		} else if user != "" {
			return refuse(ErrNotFound, "`myelin ctl user list` lists them", "there is no stored user %s", fault.Quote(user))
		}
		d.steps = append(d.steps, step{store.Edit{Key: identity.TokenKey(name), Value: x.Value()}, func() Change {
			return Change{Of: "token", Name: name, After: describeToken(&x)}
		}})
		return invalid(identity.CheckName("a token", name))
	})
}

// RemoveToken removes a stored token.
func (s *Service) RemoveToken(ctx context.Context, by Actor, name string) error {
	return s.change(ctx, by, false, func(d *draft) error {
		old := s.o.Table.Token(name)
		if old == nil {
			return refuse(ErrNotFound, "`myelin ctl token list` lists them", "there is no stored token %s", fault.Quote(name))
		}
		d.revokes = true
		d.steps = append(d.steps, step{store.Edit{Key: identity.TokenKey(name), Expect: old.Version}, func() Change {
			return Change{Of: "token", Name: name, Before: describeToken(old)}
		}})
		return nil
	})
}

// maxScope limits the names and the roles in the scope of a token.
const maxScope = 100

func (d *draft) checkScope(s *identity.Scope) error {
	if s == nil {
		return nil
	}
	if len(s.Users) == 0 || len(s.Grants) == 0 || max(len(s.Users), len(s.Grants)) > maxScope {
		return refuse(ErrInvalid, "for example --users 'dev-*' --grants tasmota",
			"a provisioning token needs users and grants, 1 to %d of each", maxScope)
	}
	for _, pattern := range s.Users {
		if identity.CheckUserName(pattern) != nil {
			return refuse(ErrInvalid, "specify a user name, in which * matches any text", "%s matches no user", fault.Quote(pattern))
		}
	}
	for _, role := range s.Grants {
		if k, _ := FindKind(role); k.Name != role && d.Role(role) == nil && d.s.fileOfRole(role) == "" {
			return noRole(role)
		}
	}
	return nil
}

// inScope returns an error unless the actor may manage the named user. If u is not nil, the actor must also be allowed
// to grant all of its roles.
func (d *draft) inScope(name string, u *identity.User) error {
	s := d.by.Scope
	if s == nil {
		return nil
	}
	if !s.Has(name) {
		return refuse(ErrForbidden, "", "the token %s manages only the users %s", d.by.Name, strings.Join(s.Users, ", "))
	}
	for i := 0; u != nil && i < len(u.Roles); i++ {
		if !slices.Contains(s.Grants, u.Roles[i]) {
			return refuse(ErrForbidden, "it may grant "+strings.Join(s.Grants, ", "),
				"the token %s does not manage users with the role %q", d.by.Name, u.Roles[i])
		}
	}
	return nil
}
