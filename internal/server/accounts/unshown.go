package accounts

import (
	"context"
	"maps"

	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// Only the answer of an import has the passwords that it has generated, and that answer may be lost. So these passwords
// form a batch, which is stored as unshown before its first user. An import replaces the passwords of unshown batches.

// generatePassword gives a clone a password of this import's batch. One that it has keeps working until the new one is
// used, because its answer may have arrived after all.
func (m *importer) generatePassword(u *identity.User) {
	if m.Batch == "" {
		m.Batch = identity.NewBatch()
		m.steps = append(m.steps, step{Edit: store.Edit{Key: identity.UnshownKey(m.Batch), Value: []byte{1}}})
	}
	if u.OldPassword == "" {
		u.OldPassword = u.Password
	}
	var generated string
	generated, u.Password = identity.NewPasswordOf(m.Batch)
	m.Passwords = append(m.Passwords, [2]string{u.Name, generated})
}

// PasswordsShown records that the answer of an import with this Imported.Batch has reached its caller. It also forgets
// the earlier batches of which no password is left.
func (s *Service) PasswordsShown(ctx context.Context, batch string) error {
	return s.change(ctx, Actor{}, false, func(d *draft) error {
		ended := maps.Collect(s.o.Table.UnshownBatches)
		maps.DeleteFunc(ended, func(_ string, version uint64) bool { return version > s.o.Table.Version() }) // its users may be missing
		for u := range s.o.Table.Users {
			if other := identity.BatchOf(u.Password); other != batch {
				delete(ended, other)
			}
		}
		d.revokes = true // the import may have filled the disk
		for name, version := range ended {
			d.steps = append(d.steps, step{Edit: store.Edit{Key: identity.UnshownKey(name), Expect: version}})
		}
		return nil
	})
}
