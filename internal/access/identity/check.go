package identity

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
)

// Limits of a user.
const (
	maxName       = 64
	maxText       = 256 // of a client identifier or the value of an attribute
	maxRoles      = 64
	maxAttributes = 32
)

// CheckName returns an error unless a text can be the name of a user, a role, an attribute or a token. what is one of
// these words.
func CheckName(what, name string) error {
	wrong := func(r rune) bool {
		return r > unicode.MaxASCII || !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("._@-", r)
	}
	if strings.Trim(name, ".") == "" || len(strings.TrimPrefix(name, "@")) > maxName || strings.ContainsFunc(name, wrong) {
		return fmt.Errorf("%s cannot be the name of %s: use 1 to %d letters, digits and ._@-", fault.Quote(name), what, maxName)
	}
	return nil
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
	err := cmp.Or(CheckName("a user", u.Name), checkText("the client identifier", u.ClientID))
	for _, r := range u.Roles {
		err = cmp.Or(err, CheckName("a role", r))
	}
	for _, a := range u.Attributes {
		if err = cmp.Or(err, CheckName("an attribute", a.Name), checkText("the value", a.Value)); strings.ContainsAny(a.Value, "+#/") {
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
