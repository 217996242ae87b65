package identity

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
)

// Limits of a user.
const (
	maxName       = 64
	maxText       = 256 // of a user name, a client identifier or the value of an attribute
	maxRoles      = 64
	maxAttributes = 32
)

// CheckName returns an error unless a text can be the name of a role, an attribute or a token. what is one of these
// words.
func CheckName(what, name string) error {
	if strings.Trim(name, ".") == "" || len(strings.TrimPrefix(name, "@")) > maxName || escape(name) != name {
		return fmt.Errorf("%s cannot be the name of %s: use 1 to %d letters, digits and ._@-", fault.Quote(name), what, maxName)
	}
	return nil
}

// CheckRoleName is CheckName for a role, which can also be the OwnRole of a user.
func CheckRoleName(name string) error {
	user, err := url.PathUnescape(strings.TrimPrefix(name, "@"))
	if err == nil && OwnRole(user) == name && CheckUserName(user) == nil {
		return nil
	}
	return CheckName("a role", name)
}

// CheckUserName returns an error unless a text can be the name of a user. Many devices cannot choose theirs, so almost
// any text can.
func CheckUserName(name string) error {
	switch {
	case name == "":
		return errors.New("the name of a user cannot be empty")
	case name[0] == '(' && name[len(name)-1] == ')':
		return fmt.Errorf("%s cannot be the name of a user: names in parentheses belong to the broker's own clients", fault.Quote(name))
	}
	return checkText("the user name", name)
}

// OwnRole returns the name of the role that has the rules for one user alone. No two users have the same.
func OwnRole(user string) string { return "@" + escape(user) }

// escape writes all bytes but letters, digits and ._@- as %XX, so that a name can be an item of a list.
func escape(name string) string {
	special := func(r rune) bool {
		return r > unicode.MaxASCII || (!unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("._@-", r))
	}
	if !strings.ContainsFunc(name, special) {
		return name
	}
	var b []byte
	for _, c := range []byte(name) {
		if special(rune(c)) {
			b = fmt.Appendf(b, "%%%02X", c)
		} else {
			b = append(b, c)
		}
	}
	return string(b)
}

func checkText(what, text string) error {
	if len(text) > maxText || !utf8.ValidString(text) || strings.ContainsFunc(text, unicode.IsControl) {
		return fmt.Errorf("%s %s is not text of at most %d bytes in one line", what, fault.Quote(text), maxText)
	}
	return nil
}

// Check returns an error unless a user can be stored. It does not look at the hashes, the kind and the methods, which
// other packages know.
func (u *User) Check() error {
	if len(u.Roles) > maxRoles || len(u.Attributes) > maxAttributes {
		return fmt.Errorf("a user has at most %d roles and %d attributes", maxRoles, maxAttributes)
	}
	err := cmp.Or(CheckUserName(u.Name), checkText("the client identifier", u.ClientID))
	for _, r := range u.Roles {
		err = cmp.Or(err, CheckRoleName(r))
	}
	for _, a := range u.Attributes {
		err = cmp.Or(err, CheckName("an attribute", a.Name), checkText("the value", a.Value))
		if strings.ContainsAny(a.Value, "+#/") {
			err = cmp.Or(err, fmt.Errorf("attribute %s: a value is part of one level of a topic, without +, # and /", a.Name))
		}
	}
	return err
}

// SetAttribute sets an attribute of a clone. An empty value removes it.
func (u *User) SetAttribute(name, value string) {
	i, found := slices.BinarySearchFunc(u.Attributes, name, func(a Attribute, name string) int { return strings.Compare(a.Name, name) })
	if found {
		u.Attributes = slices.Delete(u.Attributes, i, i+1)
	}
	if value != "" {
		u.Attributes = slices.Insert(u.Attributes, i, Attribute{name, value})
	}
}
