package store

import (
	"encoding/json"
	"strings"
)

// Roles is a list of role names. Make it with RolesOf, and read it with Names. It holds a JSON array, or "" for an
// empty list, so that a Connection can be compared.
type Roles string

// RolesOf returns a list with the given names.
func RolesOf(names []string) Roles {
	if len(names) == 0 {
		return ""
	}
	text, _ := json.Marshal(names) // strings cannot fail
	return Roles(text)
}

// Names returns the names in the list.
func (r Roles) Names() (names []string) {
	if r == "" || json.Unmarshal([]byte(r), &names) != nil {
		return nil
	}
	return names
}

// MarshalJSON writes the list as an array.
func (r Roles) MarshalJSON() ([]byte, error) { return json.Marshal(r.Names()) }

// UnmarshalJSON reads an array.
func (r *Roles) UnmarshalJSON(text []byte) error {
	var names []string
	err := json.Unmarshal(text, &names)
	*r = RolesOf(names)
	return err
}

// Before format 7 of the data directory and format 15 of a cluster, a Connection has no field for its roles. They are
// in place of its Grant, each after this separator. Such records stay until their clients connect again.
const oldRoleSeparator = "\x00"

// GrantAndRoles returns the fields Grant and Roles of a connection that was stored in any format.
func (c *Connection) GrantAndRoles() (grant string, roles []string) {
	if names, isOld := strings.CutPrefix(c.Grant, oldRoleSeparator); isOld {
		return "", strings.Split(names, oldRoleSeparator)
	}
	return c.Grant, c.Roles.Names()
}

// MoveRolesIntoGrant changes c so that a release without the field Roles can read it.
func (c *Connection) MoveRolesIntoGrant() {
	if c.Roles != "" {
		c.Grant = oldRoleSeparator + strings.Join(c.Roles.Names(), oldRoleSeparator)
		c.Roles = ""
	}
}
