package auth

import (
	"errors"
	"strconv"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// removedID is a user identifier that no stored user ever has. Every catalog therefore treats a user with this
// identifier as removed.
const removedID = storedID + "0"

// MovedUserID translates a session's user identifier (see broker.UserKeeper) when the session moves to another broker.
// The user records must already have been copied to the destination catalog; see identity.MovedValue. If the
// destination already had a user of that name, the session goes to that user.
func MovedUserID(from, to store.Catalog, name, id string) (string, error) {
	number, _ := strconv.ParseUint(strings.TrimLeft(id, storedID+unstoredID), 10, 64)
	switch {
	case id == "" && name != "": // an imported session belongs to the stored user of its name
		r, err := to.Get(identity.UserKey(name))
		if u := identity.UserOf(r); u != nil && !IsOfFile(u) {
			return storedIDOf(u), nil
		}
		return "", err
	case strings.HasPrefix(id, storedID):
		before, errBefore := identity.IDIn(from, name)
		after, errAfter := identity.IDIn(to, name)
		if before != number {
			return removedID, errBefore
		}
		return storedID + strconv.FormatUint(after, 10), errAfter
	case strings.HasPrefix(id, unstoredID):
		before, errBefore := from.Get(identity.RemovalKey(name))
		after, errAfter := to.Get(identity.RemovalKey(name))
		if before.Version > number {
			return removedID, nil
		}
		return unstoredID + strconv.FormatUint(after.Version, 10), errors.Join(errBefore, errAfter)
	}
	return id, nil
}
