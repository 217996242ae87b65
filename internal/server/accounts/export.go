package accounts

import (
	"bufio"
	"encoding/json"
	"io"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/access/identity"
)

// line is a line of an export: a role with its rules, or a user.
type line struct {
	Role  string          `json:"role,omitempty"`
	Rules json.RawMessage `json:"rules,omitempty"`

	User       string            `json:"user,omitempty"`
	Roles      []string          `json:"roles,omitempty"`
	Attributes map[string]string `json:"attributes,omitempty"`
	Kind       string            `json:"kind,omitempty"`
	ClientID   string            `json:"client_id,omitempty"`
	Methods    []string          `json:"methods,omitempty"`
	Plain      bool              `json:"plain,omitempty"`
	Disabled   bool              `json:"disabled,omitempty"`
	Hash       string            `json:"hash,omitempty"`
	OldHash    string            `json:"old_hash,omitempty"`
}

// Attributes returns a user's attributes as a map, or nil if it has none.
func Attributes(u *identity.User) (all map[string]string) {
	for _, a := range u.Attributes {
		if all == nil {
			all = map[string]string{}
		}
		all[a.Name] = a.Value
	}
	return all
}

// Roles returns the stored roles, sorted by name.
func (s *Service) Roles() []*identity.Role {
	return slices.SortedFunc(s.o.Table.Roles(), func(a, b *identity.Role) int { return strings.Compare(a.Name, b.Name) })
}

// Export writes the roles and then the users as lines of JSON, sorted by name. If secrets is true, it includes the
// password hashes.
func (s *Service) Export(to io.Writer, secrets bool) error {
	w := bufio.NewWriterSize(to, 64<<10)
	e := json.NewEncoder(w)
	for _, r := range s.Roles() {
		if err := e.Encode(line{Role: r.Name, Rules: json.RawMessage(r.Rules)}); err != nil {
			return err
		}
	}
	for _, u := range slices.SortedFunc(s.o.Table.Users, func(a, b *identity.User) int { return strings.Compare(a.Name, b.Name) }) {
		l := line{
			User: u.Name, Roles: u.Roles, Attributes: Attributes(u), Kind: u.Kind, ClientID: u.ClientID, Methods: u.Methods,
			Plain: u.Plain, Disabled: u.Disabled,
		}
		if secrets {
			l.Hash = u.Password
			l.OldHash = u.OldPassword
		}
		if err := e.Encode(l); err != nil {
			return err
		}
	}
	return w.Flush()
}
