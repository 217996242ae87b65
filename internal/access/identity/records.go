package identity

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// Prefix begins the keys of all records. The kind of a record, a slash and its name follow.
const Prefix = "identity/"

const (
	userKind    = "user"
	roleKind    = "role"
	tokenKind   = "token"
	goneKind    = "gone"    // see GoneKey
	removedKind = "removed" // see Removal
	unshownKind = "unshown" // see UnshownKey
)

// User is a person, a program or a device.
type User struct {
	Name string
	// ID tells the user from earlier and later ones of the same name. It is the version of the change that has added
	// it, and 0 until then.
	ID      uint64
	Version uint64
	// Password is a hash, or empty. OldPassword is the one that it replaces, until the new one is first used.
	Password, OldPassword string
	ClientID              string      // the only one that it may use; "": any
	FileID                string      // what identified it in the password file that it came from, and in its sessions since
	Attributes            []Attribute // sorted by name
	*Profile
}

// Profile is what many users have in common. Equal ones in a Table have the same address.
type Profile struct {
	Kind     string
	Roles    []string // in the order in which their rules are checked
	Methods  []string // other methods of authentication that may vouch for the user
	Disabled bool
	Plain    bool // it may connect without encryption
}

// Attribute is a value for the placeholder %{Name} in the rules of a role.
type Attribute struct{ Name, Value string }

// Attribute returns the value of an attribute, or "". u may be nil.
func (u *User) Attribute(name string) string {
	for i := 0; u != nil && i < len(u.Attributes); i++ {
		if u.Attributes[i].Name == name {
			return u.Attributes[i].Value
		}
	}
	return ""
}

// Clone returns a copy that may be changed.
func (u *User) Clone() *User {
	c := *u
	p := *u.Profile
	p.Roles = slices.Clone(p.Roles)
	p.Methods = slices.Clone(p.Methods)
	c.Profile = &p
	c.Attributes = slices.Clone(u.Attributes)
	return &c
}

// UserKey returns the key of a user's record.
func UserKey(name string) string { return Prefix + userKind + "/" + name }

// GoneKey returns the key of the record which says that a user from a password file was removed. Its value is anything.
func GoneKey(name, fileID string) string { return Prefix + goneKind + "/" + name + "/" + fileID }

// UnshownKey returns the key of the record which says that the passwords of a batch may never have been shown. Its
// value is anything.
func UnshownKey(batch string) string { return Prefix + unshownKind + "/" + batch }

// Value returns the record of a user that has passed Check. Its lines are: the format 1; the ID, a space and the
// FileID; the two hashes; the client identifier; the profile; and NAME=VALUE for each attribute. The profile has four
// fields with spaces between them: the letters d for disabled and p for plain; the kind; the roles and the methods,
// each with commas between them.
func (u *User) Value() []byte {
	flags := ""
	if u.Disabled {
		flags += "d"
	}
	if u.Plain {
		flags += "p"
	}
	b := fmt.Appendf(nil, "1\n%d %s\n%s\n%s\n%s\n%s %s %s %s", u.ID, u.FileID, u.Password, u.OldPassword, u.ClientID,
		flags, u.Kind, strings.Join(u.Roles, ","), strings.Join(u.Methods, ","))
	for _, a := range u.Attributes {
		b = fmt.Appendf(b, "\n%s=%s", a.Name, a.Value)
	}
	return b
}

var errFormat = errors.New("it is damaged, or a later version has written it")

// parseUser copies the texts of a user into one string, without what its Profile has. For a usual device that makes
// about 80 bytes.
func parseUser(name string, r store.Record, profile func(line []byte) *Profile) (*User, error) {
	var f [6][]byte
	attributes := r.Value
	for i := range f {
		f[i], attributes, _ = bytes.Cut(attributes, []byte("\n"))
	}
	digits, fileID, _ := bytes.Cut(f[1], []byte(" "))
	id, err := strconv.ParseUint(string(digits), 10, 64)
	u := &User{ID: cmp.Or(id, r.Version), Version: r.Version, Profile: profile(f[5])}
	if string(f[0]) != "1" || err != nil || u.Profile == nil {
		return nil, errFormat
	}
	rest := name + string(fileID) + string(f[2]) + string(f[3]) + string(f[4]) + string(attributes)
	next := func(n int) (text string) {
		text = rest[:n]
		rest = rest[n:]
		return text
	}
	u.Name, u.FileID = next(len(name)), next(len(fileID))
	u.Password, u.OldPassword, u.ClientID = next(len(f[2])), next(len(f[3])), next(len(f[4]))
	for line := range strings.Lines(rest) {
		name, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "=")
		u.Attributes = append(u.Attributes, Attribute{name, value})
	}
	return u, nil
}

// profile is parseProfile for the users of a table, which share equal profiles.
func (t *Table) profile(line []byte) *Profile {
	if p := t.profiles[string(line)]; p != nil {
		return p
	}
	p := parseProfile(line)
	if p != nil {
		t.profiles[string(line)] = p
	}
	return p
}

// parseProfile returns the profile with this text, or nil if the text is invalid.
func parseProfile(line []byte) *Profile {
	f := strings.Split(string(line), " ")
	if len(f) != 4 || strings.Trim(f[0], "dp") != "" {
		return nil
	}
	list := func(s string) []string { return strings.FieldsFunc(s, func(r rune) bool { return r == ',' }) }
	return &Profile{
		Disabled: strings.Contains(f[0], "d"), Plain: strings.Contains(f[0], "p"), Kind: f[1], Roles: list(f[2]), Methods: list(f[3]),
	}
}

// Role is a named list of rules.
type Role struct {
	Name    string
	Rules   string // in JSON, which is also its record; package acl reads it
	Version uint64
	// Compiled is left to package acl.
	Compiled atomic.Value
}

// RoleKey returns the key of a role's record.
func RoleKey(name string) string { return Prefix + roleKind + "/" + name }

// Token is a token of the HTTP API.
type Token struct {
	Name    string
	Role    string // of the API
	Hash    [sha256.Size]byte
	Scope   *Scope // nil unless it only provisions devices
	Version uint64
}

// Scope is what a token that provisions devices may change.
type Scope struct {
	Users  []string // names, in which * stands for any text
	Grants []string // roles
}

// Has reports whether one of the Users of a scope matches a name.
func (s *Scope) Has(user string) bool {
	literal := strings.NewReplacer("/", "\x00", `\`, `\\`, "[", `\[`, "?", `\?`) // only * is special, and it also matches /
	user = strings.ReplaceAll(user, "/", "\x00")
	return slices.ContainsFunc(s.Users, func(pattern string) bool {
		ok, _ := path.Match(literal.Replace(pattern), user)
		return ok
	})
}

// TokenKey returns the key of a token's record.
func TokenKey(name string) string { return Prefix + tokenKind + "/" + name }

// Value returns the record of a token: ROLE:SHA256, and with a scope :USERS:GRANTS, each with commas between them.
// The users are escaped as in a URL, except for *.
func (x *Token) Value() []byte {
	b := fmt.Appendf(nil, "%s:%x", x.Role, x.Hash)
	if s := x.Scope; s != nil {
		users := make([]string, len(s.Users))
		for i, pattern := range s.Users {
			users[i] = strings.ReplaceAll(escape(pattern), "%2A", "*")
		}
		b = fmt.Appendf(b, ":%s:%s", strings.Join(users, ","), strings.Join(s.Grants, ","))
	}
	return b
}

func parseToken(name string, r store.Record) (*Token, error) {
	f := append(strings.Split(string(r.Value), ":"), "")
	hash, err := hex.DecodeString(f[1])
	if err != nil || len(hash) != sha256.Size || (len(f) != 3 && len(f) != 5) {
		return nil, errFormat
	}
	x := &Token{Name: name, Role: f[0], Hash: [sha256.Size]byte(hash), Version: r.Version}
	if len(f) == 5 {
		x.Scope = &Scope{strings.Split(f[2], ","), strings.Split(f[3], ",")}
		for i, pattern := range x.Scope.Users {
			if x.Scope.Users[i], err = url.PathUnescape(pattern); err != nil {
				return nil, errFormat
			}
		}
	}
	return x, nil
}
