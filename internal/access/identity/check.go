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

// CheckName returns an error unless name is valid for a role, an attribute or a token. The first argument, such as "a
// role", is used in the error message.
func CheckName(what, name string) error {
	if strings.Trim(name, ".") == "" || len(strings.TrimPrefix(name, "@")) > maxName || escape(name) != name {
		return fmt.Errorf("%s cannot be the name of %s: use 1 to %d letters, digits and ._@-", fault.Quote(name), what, maxName)
	}
	return nil
}

// CheckRoleName returns an error unless name is a valid role name. It also accepts the names that OwnRole returns.
func CheckRoleName(name string) error {
	user, err := url.PathUnescape(strings.TrimPrefix(name, "@"))
	if err == nil && OwnRole(user) == name && CheckUserName(user) == nil {
		return nil
	}
	return CheckName("a role", name)
}

// CheckUserName returns an error unless name is a valid user name. Almost any text is allowed, because many devices
// have a fixed user name.
func CheckUserName(name string) error {
	switch {
	case name == "":
		return errors.New("the name of a user cannot be empty")
	case name[0] == '(' && name[len(name)-1] == ')':
		return fmt.Errorf("%s cannot be the name of a user: names in parentheses belong to the broker's own clients", fault.Quote(name))
	}
	return checkText("the user name", name)
}

// OwnRole returns the name of the private role that holds a single user's rules. The name is unique to that user.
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

// Check returns an error unless the user is valid for storing. The password hashes, Kind and Methods are left for other
// packages to validate.
func (u *User) Check() error {
	if len(u.Roles) > maxRoles || len(u.Attributes) > maxAttributes {
		return fmt.Errorf("a user has at most %d roles and %d attributes", maxRoles, maxAttributes)
	}
	err := cmp.Or(CheckUserName(u.Name), checkText("the client ID", u.ClientID))
	for _, r := range u.Roles {
		err = cmp.Or(err, CheckRoleName(r))
	}
	for _, a := range u.Attributes {
		err = cmp.Or(err, CheckName("an attribute", a.Name), checkText("the value", a.Value))
	}
	return err
}

// SetAttribute sets an attribute, or removes it if value is empty. Users in a Table are immutable, so call Clone first.
func (u *User) SetAttribute(name, value string) {
	i, found := slices.BinarySearchFunc(u.Attributes, name, func(a Attribute, name string) int { return strings.Compare(a.Name, name) })
	if found {
		u.Attributes = slices.Delete(u.Attributes, i, i+1)
	}
	if value != "" {
		u.Attributes = slices.Insert(u.Attributes, i, Attribute{name, value})
	}
}
