package accounts

import (
	"context"
	"crypto/sha256"

	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// AddToken stores a token of the API with this secret, and a role of the API.
func (s *Service) AddToken(ctx context.Context, by Actor, name, role, secret string) error {
	x := identity.Token{Name: name, Role: role, Hash: sha256.Sum256([]byte(secret))}
	return s.change(ctx, by, false, func(d *draft) error {
		if s.o.Table.Token(name) != nil {
			return refuse(ErrConflict, "remove it first", "a token %q already exists", name)
		}
		d.steps = append(d.steps, step{store.Edit{Key: identity.TokenKey(name), Value: x.Value()}, func() Change {
			return Change{Of: "token", Name: name, After: "role " + role}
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
			return Change{Of: "token", Name: name, Before: "role " + old.Role}
		}})
		return nil
	})
}
