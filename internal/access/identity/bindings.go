package identity

import (
	"slices"
	"sync"
)

// bindings finds the users that are bound to a client identifier. It leaves out a user whose identifier is its name,
// because the Table finds that user anyway, and a large fleet then needs no further memory.
type bindings struct {
	mu    sync.RWMutex
	users map[string][]string // names, by client identifier
}

// BoundTo returns the name of a user who is bound to the client identifier, or "". A nil Table has no users.
func (t *Table) BoundTo(clientID string) string {
	if t == nil {
		return ""
	}
	if u := t.User(clientID); u != nil && u.ClientID == clientID {
		return u.Name
	}
	t.bindings.mu.RLock()
	defer t.bindings.mu.RUnlock()
	if names := t.bindings.users[clientID]; len(names) > 0 {
		return names[0]
	}
	return ""
}

// replace follows the change of a user. Either user may be nil.
func (b *bindings) replace(old, u *User) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if isListed(old) {
		b.users[old.ClientID] = slices.DeleteFunc(b.users[old.ClientID], func(name string) bool { return name == old.Name })
		if len(b.users[old.ClientID]) == 0 {
			delete(b.users, old.ClientID)
		}
	}
	if isListed(u) {
		b.users[u.ClientID] = append(b.users[u.ClientID], u.Name)
	}
}

func isListed(u *User) bool { return u != nil && u.ClientID != "" && u.ClientID != u.Name }
