package accounts

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/access/identity"
)

// keepsRoles reports whether an item only repeats the kind of an existing user. The kind then gives no role, because
// the owner may have withdrawn it.
func (x *item) keepsRoles(old *identity.User) bool {
	if old == nil || x.Roles != nil || x.kind == "" {
		return false
	}
	k, err := FindKind(x.kind)
	return err == nil && k.Name == old.Kind
}

// reportChanges names each change to the rights of an existing user. Changes to its login are in Imported.Reopened.
func (m *importer) reportChanges(old, u *identity.User) {
	var changes []string
	compare := func(field, before, after string) {
		if before != after {
			changes = append(changes, fmt.Sprintf("%s from %q to %q", field, before, after))
		}
	}
	compare("roles", strings.Join(old.Roles, " "), strings.Join(u.Roles, " "))
	compare("client_id", old.ClientID, u.ClientID)
	compare("plain", strconv.FormatBool(old.Plain), strconv.FormatBool(u.Plain))
	for _, a := range old.Attributes {
		compare("attribute."+a.Name, a.Value, u.Attribute(a.Name))
	}
	for _, a := range u.Attributes {
		if old.Attribute(a.Name) == "" {
			compare("attribute."+a.Name, "", a.Value)
		}
	}
	if changes != nil {
		m.report("the file changes the user %q: %s", u.Name, strings.Join(changes, ", "))
	}
}

// reportLimitedSuperuser names a superuser of the file that lacks a superuser's rights after the import.
func (m *importer) reportLimitedSuperuser(x *item, u *identity.User) {
	if x.isSuperuser() && !slices.Contains(u.Roles, superuserKind) {
		m.report("%q is a superuser in the file, but already exists and does not get the role app", u.Name)
		m.warn("to give an existing user access to all topics, run `myelin ctl user set NAME --role app`")
	}
}

// report adds a warning about one user or role.
func (m *importer) report(format string, args ...any) {
	m.reports = append(m.reports, fmt.Sprintf(format, args...))
}
