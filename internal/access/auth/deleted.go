package auth

import (
	"encoding/hex"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// Each user in the password file has an identifier that distinguishes it from a later user of the same name. The
// identifier is the first bytes of the salt, which `myelin passwd` preserves when the password changes. Other tools do
// not, so a changed identifier alone proves nothing. A user counts as deleted only if
//
//   - the file has the line with which `myelin passwd --delete` has replaced it,
//   - it was missing from the file, and its name has come back with another identifier, unless the whole file had to
//     be written again, or
//   - it has been missing for Options.KeepMissing, and the other nodes of a cluster have the same file.

// idBytes is the length of a user identifier, which is stored in the salt. It leaves half of Mosquitto's 12-byte salt
// random.
const idBytes = 6

// userID returns the identifier of the user that has this hash.
func (h *hash) userID() (id [idBytes]byte) {
	switch h.scheme {
	case schemeBcrypt:
		copy(id[:], h.text[len("$2b$10$"):])
	case schemeSCRAM:
		copy(id[:], h.scram.Salt)
	default:
		copy(id[:], h.salt)
	}
	return id
}

// fileUser is a user of the password file.
type fileUser struct {
	name string
	id   [idBytes]byte
}

// deletedPrefix starts the line that marks a user as deleted. Other programs treat the line as a comment.
const deletedPrefix = "# deleted "

func (u fileUser) deletedLine() string {
	return deletedPrefix + u.name + ":" + hex.EncodeToString(u.id[:]) + "\n"
}

// parseDeleted parses a line that marks a user as deleted. ok is false for any other line.
func parseDeleted(line string) (u fileUser, ok bool) {
	if line, ok = strings.CutPrefix(line, deletedPrefix); !ok {
		return u, false
	}
	name, id, _ := strings.Cut(strings.TrimRight(line, " \t\r\n"), ":")
	return parseFileUser(name, id)
}

func parseFileUser(name, id string) (u fileUser, ok bool) {
	u.name = name
	if len(id) != 2*idBytes {
		return u, false
	}
	_, err := hex.Decode(u.id[:], []byte(id))
	return u, err == nil
}

// UserID implements broker.UserKeeper. In a cluster, the identifier of a user from the password file includes the
// node's name, because each node has its own file.
func (auth *Authenticator) UserID(c *broker.Client) string {
	if id := auth.stored.userID(c); id != "" {
		return id
	}
	d := auth.now.Load()
	var id [idBytes]byte
	switch by := c.Proof.(type) {
	case byPassword:
		id = by.userID()
	case bySCRAM:
		id = by.userID()
	case nil, store.NamedUser: // no proof from a connection: guess, provided that the name can only come from the file
		if d.users == nil || d.methods[JWT] != nil || d.methods[Service] != nil || d.methods[Certificate] != nil {
			return auth.stored.idOfStoredSession(c)
		}
		id = auth.departures.guess(c.Username)
		return hex.EncodeToString(id[:])
	default:
		return ""
	}
	return hex.EncodeToString(id[:]) + auth.node
}

// UserState implements broker.UserKeeper.
func (auth *Authenticator) UserState(name, id string) broker.UserState {
	if state, ok := auth.stored.state(name, id); ok {
		return state
	}
	d := auth.now.Load()
	n := min(len(id), 2*idBytes)
	u, ok := parseFileUser(name, id[:n])
	if !ok || d.users == nil {
		return broker.UserExists
	}
	if h := d.users.now.Load().byName[name]; h != nil && h.userID() == u.id {
		if stored := auth.stored.user(name); stored != nil && stored.Disabled {
			return broker.UserDisabled
		}
		return broker.UserExists
	}
	state, news := auth.departures.state(u, auth.node == "" || auth.node == id[n:], time.Duration(auth.keepMissing.Load()), time.Now())
	if news {
		auth.logMissing(d.o.PasswordFile, []string{name})
	}
	return state
}

func (auth *Authenticator) logMissing(file string, names []string) {
	auth.log.Warn("users are missing from the password file, and their sessions will end", "file", file, "users", len(names),
		"first", clip(names[0]), "after", time.Duration(auth.keepMissing.Load()).String(),
		"hint", "if this is a mistake, restore their old lines; a new line is a new user")
}

// departures tracks users that disappear from the password file, and decides when they count as deleted. mu guards the
// fields below it.
type departures struct {
	confirmed func(after time.Time) bool // see Options.SameFiles

	mu       sync.Mutex
	file     *users // the most recently loaded file, or nil
	unusable bool   // the file has been missing or invalid since it was loaded
	missing  map[string]*absence
	replaced map[fileUser]time.Time // when each user's name was taken over by a new user
}

// absence describes a user name that has disappeared from the password file.
type absence struct {
	since time.Time
	ids   [][idBytes]byte // identifiers that the user had
	lost  bool            // the whole file was lost, so the user may return with any identifier
}

// departureMemory is how long a user who disappeared from the password file is remembered, counted from the time when
// the user's sessions were due to end.
const departureMemory = 24 * time.Hour

// noteUnusable records that the file could not be used.
func (d *departures) noteUnusable() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.unusable = true
}

// follow compares a newly loaded file with the previous file, and returns the user names that have gone missing.
func (d *departures) follow(next *users, keep time.Duration, now time.Time) (gone []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.file == nil {
		d.file = &users{}
		d.missing = map[string]*absence{}
		d.replaced = map[fileUser]time.Time{}
	}
	maps.DeleteFunc(d.replaced, func(_ fileUser, at time.Time) bool { return now.Sub(at) > departureMemory })
	for name, a := range d.missing {
		h := next.byName[name]
		if h != nil && !a.lost && !slices.Contains(a.ids, h.userID()) {
			for _, id := range a.ids {
				if id != ([idBytes]byte{}) { // see guess
					d.replaced[fileUser{name, id}] = now
				}
			}
		}
		if h != nil || now.Sub(a.since)-keep > departureMemory {
			delete(d.missing, name)
		}
	}
	for name, h := range d.file.byName {
		if !next.hasLine(name) {
			d.missing[name] = &absence{now, [][idBytes]byte{h.userID()}, d.unusable}
			if !slices.Contains(next.deleted[name], h.userID()) {
				gone = append(gone, name)
			}
		}
	}
	d.file = next
	d.unusable = false
	slices.Sort(gone)
	return gone
}

// state reports whether u still exists, is missing or was deleted. The parameter ours is true if u is known to come
// from this broker's password file, even if this process never saw u there. The parameter keep is how long a user must
// be missing to count as deleted. The second result is true if this call is the first to find the user missing.
func (d *departures) state(u fileUser, ours bool, keep time.Duration, now time.Time) (_ broker.UserState, news bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	_, replaced := d.replaced[u]
	a := d.missing[u.name]
	switch h := d.file.byName[u.name]; {
	case h != nil && h.userID() == u.id:
		return broker.UserExists, news
	case replaced || slices.Contains(d.file.deleted[u.name], u.id):
		return broker.UserDeleted, news
	case d.file.hasLine(u.name), !ours && (a == nil || !slices.Contains(a.ids, u.id)):
		return broker.UserExists, news
	case a == nil:
		a = &absence{since: now}
		news = true
		d.missing[u.name] = a
	}
	if !slices.Contains(a.ids, u.id) {
		a.ids = append(a.ids, u.id)
	}
	if now.Sub(a.since) < keep || (d.confirmed != nil && !d.confirmed(a.since.Add(keep))) {
		return broker.UserMissing, news
	}
	return broker.UserDeleted, news
}

// guess returns the identifier of the current or most recent user with the given name, or zero if none is known.
func (d *departures) guess(name string) (id [idBytes]byte) {
	d.mu.Lock()
	defer d.mu.Unlock()
	h := d.file.byName[name]
	a := d.missing[name]
	deleted := d.file.deleted[name]
	switch {
	case h != nil:
		return h.userID()
	case a != nil:
		return a.ids[0]
	case len(deleted) > 0 && !d.file.hasLine(name):
		return deleted[len(deleted)-1]
	}
	return id
}
