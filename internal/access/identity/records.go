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

// Prefix is the common prefix of this package's record keys, which have the form Prefix + "KIND/NAME".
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
	// ID distinguishes the user from earlier and later users of the same name. It is the catalog version at which the
	// user was added, or 0 if the user has not been stored yet.
	ID      uint64
	Version uint64
	// Password is the password's hash, or empty. OldPassword is the hash of the previous password, which stays valid
	// until the new password is first used.
	Password, OldPassword string
	ClientID              string      // the only client identifier that the user may use; "": any
	FileID                string      // identifier of a user imported from a password file, which sessions may still carry
	Attributes            []Attribute // sorted by name
	*Profile
}

// Profile holds the settings that many users have in common. Within a Table, users with equal settings share one
// Profile.
type Profile struct {
	Kind     string
	Roles    []string // in the order in which their rules are checked
	Methods  []string // other methods of authentication that may vouch for the user
	Disabled bool
	Plain    bool // it may connect without encryption
}

// Attribute is a value for the placeholder %{Name} in the rules of a role.
type Attribute struct{ Name, Value string }

// Attribute returns the value of the named attribute, or "" if it is not set. u may be nil.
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

// GoneKey returns the key of a marker record for a removed user who came from a password file. Only the record's
// presence matters.
func GoneKey(name, fileID string) string { return Prefix + goneKind + "/" + name + "/" + fileID }

// UnshownKey returns the key of a marker record for a batch of generated passwords that may never have been shown to
// the operator. Only the record's presence matters.
func UnshownKey(batch string) string { return Prefix + unshownKind + "/" + batch }

// Value encodes the user, which must have passed Check, as a record with these lines:
//
//	1                         (the format version)
//	ID FILE-ID
//	PASSWORD
//	OLD-PASSWORD
//	CLIENT-ID
//	FLAGS KIND ROLES METHODS
//	NAME=VALUE                (one line per attribute)
//
// FLAGS contains d for disabled and p for plain. ROLES and METHODS are comma-separated.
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

var errFormat = errors.New("it is damaged, or was written by a newer version")

// parseUser decodes a user's record. The callback decodes the line that holds the user's Profile. To save memory, the
// user's other strings share one allocation, which is about 80 bytes for a typical device.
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
	u.Name = next(len(name))
	u.FileID = next(len(fileID))
	u.Password = next(len(f[2]))
	u.OldPassword = next(len(f[3]))
	u.ClientID = next(len(f[4]))
	for line := range strings.Lines(rest) {
		name, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "=")
		u.Attributes = append(u.Attributes, Attribute{name, value})
	}
	return u, nil
}

// UserOf decodes a user's record. It returns nil if the record is of another kind, empty or damaged.
func UserOf(r store.Record) *User {
	name, isUser := strings.CutPrefix(r.Key, UserKey(""))
	if !isUser {
		return nil
	}
	u, _ := parseUser(name, r, parseProfile)
	return u
}

// profile parses a profile line, and returns nil if it is invalid. Equal lines yield the same *Profile.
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
	// Compiled is where package acl caches the parsed rules.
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
	Owner   *Owner // nil unless it has the topic rights of a user
	Version uint64
}

// Owner is the user whose topic rights a token has. A later user of the same name has another ID.
type Owner struct {
	Name string
	ID   uint64
}

// Scope limits which users a provisioning token may manage, and which roles it may grant.
type Scope struct {
	Users  []string // names, in which * stands for any text
	Grants []string // roles
}

// Has reports whether user matches one of the patterns in s.Users.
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

// Value encodes the token as ROLE:SHA256, or as ROLE:SHA256:USERS:GRANTS if it has a scope. USERS and GRANTS are
// comma-separated. User patterns are percent-encoded, except for *. With an owner, ROLE is followed by /ID/NAME, which
// earlier releases refuse as an unknown role.
func (x *Token) Value() []byte {
	role := x.Role
	if x.Owner != nil {
		role = fmt.Sprintf("%s/%d/%s", role, x.Owner.ID, url.QueryEscape(x.Owner.Name))
	}
	b := fmt.Appendf(nil, "%s:%x", role, x.Hash)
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
	if role := strings.Split(x.Role, "/"); len(role) == 3 {
		id, errID := strconv.ParseUint(role[1], 10, 64)
		user, errName := url.QueryUnescape(role[2])
		if errID != nil || errName != nil {
			return nil, errFormat
		}
		x.Role = role[0]
		x.Owner = &Owner{user, id}
	}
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
