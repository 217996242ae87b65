package auth

import (
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// Stored gives an Authenticator access to the stored users. The zero value means that there are none.
type Stored struct {
	Table *identity.Table
	// OnlyMarkedPlain refuses users that are not marked Plain on network listeners without encryption.
	OnlyMarkedPlain bool
	// Replaced is called when a user that still has an old password has used its new one. It must return at once.
	Replaced func(*identity.User)
}

func (s *Stored) user(name string) *identity.User {
	if s.Table == nil || name == "" {
		return nil
	}
	return s.Table.User(name)
}

// IsOfFile reports whether a stored user merely adds roles and settings to a user in the password file. The file then
// holds the password and determines who owns the sessions.
func IsOfFile(u *identity.User) bool { return u.Password == "" }

// storedUsers implements the Identity method, which checks the passwords of stored users.
type storedUsers struct{ auth *Authenticator }

func (storedUsers) name() string                  { return Identity }
func (storedUsers) supports(enhanced string) bool { return enhanced == "" }

// check verifies a stored user's password. A password that looks generated is checked with the fast hash, and any other
// password with a slow hash. This choice does not depend on the user's record, so timing does not reveal which users
// exist.
func (m storedUsers) check(r *request, done func(answer)) {
	s := &m.auth.stored
	if s.Table == nil || r.user == "" || len(r.Password) == 0 || len(r.Password) > maxPassword {
		done(answer{})
		return
	}
	u := s.user(r.user)
	texts := [2]string{}
	why := "no such user"
	if u != nil {
		texts = [2]string{u.Password, u.OldPassword}
		why = "wrong password"
	}
	pass := func(x answer) { // a later method may know the password as a token
		if x.verdict == undecided {
			x.why = why
		}
		done(x)
	}
	if identity.IsGenerated(r.Password) {
		isNew := identity.MatchesFast(texts[0], r.Password)
		isOld := identity.MatchesFast(texts[1], r.Password)
		if isNew || isOld {
			done(s.accept(u, isNew))
		} else {
			pass(answer{})
		}
		return
	}
	hashes := slowHashes(texts[:]...)
	known := len(hashes) > 0
	if !known {
		hashes = slowHashes(s.Table.ChosenPassword())
	}
	if len(hashes) == 0 {
		pass(answer{})
		return
	}
	m.auth.verify(r, hashes, known, pass, func(i int) answer { return s.accept(u, hashes[i].text == u.Password) })
}

// slowHashes parses the given password hashes. It skips the fast hashes that are used for generated passwords.
func slowHashes(texts ...string) (all []*hash) {
	for _, text := range texts {
		if h, err := parseStoredHash(text); err == nil {
			all = append(all, h)
		}
	}
	return all
}

func (s *Stored) accept(u *identity.User, isNew bool) answer {
	if !isNew {
		return answer{verdict: yes, proof: byOldStored{u}}
	}
	if u.OldPassword != "" {
		s.Replaced(u)
	}
	return answer{verdict: yes, proof: byStored{u}}
}

// refusalReason returns why a stored user may not connect even though method accepted the credentials, or "" if it may.
// Any method other than Identity must be listed in the user's record; otherwise an issuer of tokens or certificates
// could impersonate any device.
func (s *Stored) refusalReason(name, method string, c *broker.Client) string {
	switch u := s.user(name); {
	case u == nil && s.bars(name, method):
		return "a stored user of this name was removed; add it again with the method " + method
	case u == nil:
		return ""
	case u.Disabled:
		return "the user is disabled"
	case method != Identity && !slices.Contains(u.Methods, method):
		return "a stored user has this name, and does not list the method " + method
	case u.ClientID != "" && u.ClientID != c.ID:
		return "the user may only use the client ID " + quote(u.ClientID)
	case s.OnlyMarkedPlain && !u.Plain && (strings.HasPrefix(c.Listener, "tcp:") || strings.HasPrefix(c.Listener, "ws:")):
		return textNeedsTLS
	}
	return ""
}

// ReservedFor returns the stored user who is bound to a client identifier. It returns "" if there is none, or if
// username is bound to it too. The broker asks after each login.
func (auth *Authenticator) ReservedFor(clientID, username string) string {
	if u := auth.stored.user(username); u != nil && u.ClientID == clientID {
		return ""
	}
	return auth.stored.Table.BoundTo(clientID)
}

// bars reports whether method may no longer authenticate name because a stored user of that name was removed.
func (s *Stored) bars(name, method string) bool {
	if s.Table == nil {
		return false
	}
	r := s.Table.Removal(name)
	return r != nil && slices.Contains(r.Barred, method)
}

// vouched is a Client.Proof that also records which user held the client's user name at login. A token or certificate
// can outlive its user, so the name alone is not enough to tie a connection and its session to a user.
//
// It is used when stored users are enabled and the client was authenticated by a method other than Identity.
type vouched struct {
	proof any    // the method's own proof
	id    string // for broker.UserKeeper
}

// vouch returns the Client.Proof for a client that was just authenticated. The parameter proof is the value that the
// authentication method produced. Where necessary, vouch wraps it in a vouched, to record which user currently has the
// name.
func (s *Stored) vouch(name, method string, proof any) any {
	if s.Table == nil || name == "" || method == Identity {
		return proof
	}
	version := s.Table.Version() // first, so that a removal in between counts
	byFile := method == PasswordFile || method == SCRAM
	if u := s.user(name); u != nil && !(byFile && IsOfFile(u)) {
		return vouched{proof, storedIDOf(u)}
	}
	if byFile { // the file tells its users apart
		return proof
	}
	return vouched{proof, unstoredID + strconv.FormatUint(version, 10)}
}

// isCurrent reports whether the given user still exists and still has hash as its current or old password.
func (s *Stored) isCurrent(was *identity.User, hash string) bool {
	u := s.user(was.Name)
	return u != nil && u.ID == was.ID && (u.Password == hash || u.OldPassword == hash)
}

// Prefixes of user identifiers for broker.UserKeeper. Identifiers from the password file start with a hex digit
// instead.
const (
	storedID   = "s" // the ID of a stored user follows
	unstoredID = "n" // no stored user had the name at the version that follows
)

func storedIDOf(u *identity.User) string { return storedID + strconv.FormatUint(u.ID, 10) }

// userID returns the identifier of the client's user, or "" if the stored users do not determine it.
func (s *Stored) userID(c *broker.Client) string {
	var u *identity.User
	switch by := c.Proof.(type) {
	case vouched:
		return by.id
	case byStored:
		u = by.User
	case byOldStored:
		u = by.User
	case nil, store.NamedUser: // no proof from a connection
		if u = s.user(c.Username); u == nil || IsOfFile(u) {
			return ""
		}
	default:
		if u = s.user(c.Username); u == nil || len(u.Methods) == 0 || IsOfFile(u) {
			return ""
		}
	}
	return storedIDOf(u)
}

// idOfStoredSession returns the identifier for a stored session whose user is not known, such as an imported session.
// On a single broker, the next removal of a user with that name ends the session. The result is "" for other clients.
func (s *Stored) idOfStoredSession(c *broker.Client) string {
	if s.Table == nil || c.Proof != nil {
		return ""
	}
	return unstoredID + strconv.FormatUint(s.Table.Version(), 10)
}

// state reports whether the user with the given name and identifier exists, is disabled or was deleted. ok is false if
// the password file must decide.
func (s *Stored) state(name, id string) (_ broker.UserState, ok bool) {
	u := s.user(name)
	stored := strings.HasPrefix(id, storedID)
	unstored := strings.HasPrefix(id, unstoredID)
	filed := !stored && !unstored
	number, _ := strconv.ParseUint(strings.TrimLeft(id, storedID+unstoredID), 10, 64)
	switch fileID := id[:min(len(id), 2*idBytes)]; {
	case s.Table == nil:
		return broker.UserExists, !filed
	case filed && s.Table.Gone(identity.GoneKey(name, fileID)) != 0:
		return broker.UserDeleted, true
	case filed && (u == nil || u.FileID != fileID):
		return 0, false
	case stored && s.Table.Removed(name, number), unstored && s.Table.RemovedSince(name, number):
		return broker.UserDeleted, true
	case u != nil && u.Disabled:
		return broker.UserDisabled, true
	}
	return broker.UserExists, true
}

// FileID returns the identity.User.FileID for a password-file hash, or "" if hash is not in a password-file format.
func FileID(hash string) string {
	h, err := parseHash(hash)
	if err != nil {
		return ""
	}
	id := h.userID()
	return hex.EncodeToString(id[:])
}

// HashChosen returns the hash of a password that a person has chosen for a stored user.
func HashChosen(password []byte) (string, error) {
	if err := CheckChosen(password); err != nil {
		return "", err
	}
	return hashFor(Argon2id, password, nil)
}

// CheckChosen returns an error unless HashChosen accepts the password.
func CheckChosen(password []byte) error {
	switch {
	case len(password) > maxPassword:
		return fmt.Errorf("the password is longer than %d bytes", maxPassword)
	case identity.IsGenerated(password):
		return errors.New("the password looks like a generated one; choose another, or have one generated")
	}
	return nil
}

// Matches reports whether password matches a stored user's hash. It may be slow.
func Matches(hash string, password []byte) bool {
	h, err := parseStoredHash(hash)
	return (err == nil && h.matches(password)) || identity.MatchesFast(hash, password)
}

// CheckHash returns an error unless text is a valid password hash for a stored user.
func CheckHash(text string) error {
	if identity.IsFastHash(text) {
		return nil
	}
	if strings.ContainsFunc(text, unicode.IsSpace) {
		return errors.New("the hash contains a space")
	}
	_, err := parseStoredHash(text)
	return err
}
