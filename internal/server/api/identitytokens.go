package api

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/access/identity"
)

// ListedToken is a token of the API, without its secret.
type ListedToken struct {
	Name   string   `json:"name"`
	Role   string   `json:"role"`
	Stored bool     `json:"stored" doc:"It is in the store. Otherwise it is in the file of tokens, and can only be removed there."`
	Users  []string `json:"users,omitempty" doc:"With the role provision: the users that it manages."`
	Grants []string `json:"grants,omitempty" doc:"With the role provision: the roles that it may grant."`
}

// DescribeToken returns a stored token without its secret.
func DescribeToken(t *identity.Token) ListedToken {
	scope := cmp.Or(t.Scope, new(identity.Scope))
	return ListedToken{t.Name, t.Role, true, scope.Users, scope.Grants}
}

func listTokens(_ context.Context, e editor, _ *none) (page Page[ListedToken], _ error) {
	for _, t := range e.server.tokens.list() {
		page.Items = append(page.Items, ListedToken{Name: t.Name, Role: t.Role.String()})
	}
	for t := range e.Table().Tokens() {
		page.Items = append(page.Items, DescribeToken(t))
	}
	slices.SortFunc(page.Items, func(a, b ListedToken) int { return strings.Compare(a.Name, b.Name) })
	return page, nil
}

type addTokenIn struct {
	Name   string   `json:"name" use:"argreq" doc:"Name of the token."`
	Role   string   `json:"role,omitempty" def:"read" enum:"read,operate,admin,provision" doc:"What it may do."`
	Users  []string `json:"users,omitempty" doc:"With the role provision: the users that it manages. * stands for any text."`
	Grants []string `json:"grants,omitempty" doc:"With the role provision: the roles that it may grant. It manages no user with another role."`
}

// NewToken is a token that was just created.
type NewToken struct {
	Token string `json:"token" doc:"Its secret. It is not stored, and cannot be shown again."`
}

func addToken(ctx context.Context, e editor, in *addTokenIn) (NewToken, error) {
	if err := e.notInTokenFile(in.Name); err != nil {
		return NewToken{}, err
	}
	var scope *identity.Scope
	if in.Role == Provision.String() {
		scope = &identity.Scope{Users: in.Users, Grants: in.Grants}
	} else if len(in.Users)+len(in.Grants) > 0 {
		return NewToken{}, badRequest("users and grants do not limit the role "+in.Role, "use the role provision")
	}
	secret := newSecret()
	return NewToken{secret}, e.AddToken(ctx, e.by, in.Name, in.Role, secret, scope)
}

type tokenIn struct {
	Name string `path:"name" doc:"Name of the token."`
}

func removeToken(ctx context.Context, e editor, in *tokenIn) (RemovedName, error) {
	if err := e.notInTokenFile(in.Name); err != nil && e.Table().Token(in.Name) == nil {
		return RemovedName{}, err
	}
	return RemovedName{in.Name}, e.RemoveToken(ctx, e.by, in.Name)
}

func (e editor) notInTokenFile(name string) error {
	if !slices.ContainsFunc(e.server.tokens.list(), func(t Token) bool { return t.Name == name }) {
		return nil
	}
	return Problem{
		Status: http.StatusConflict, Detail: fmt.Sprintf("the token %q belongs to %s", name, e.server.tokens.file),
		Hint: "`myelin ctl token remove` on the broker's machine removes it there",
	}
}

// storedToken returns the caller who has this stored token. The time of the comparison reveals only hashes.
func (s *Server) storedToken(hash [sha256.Size]byte) (caller, bool) {
	if s.o.Accounts == nil {
		return caller{}, false
	}
	for t := range s.o.Accounts.Table().Tokens() {
		if t.Hash != hash {
			continue
		}
		if t.Scope != nil {
			return caller{name: t.Name, role: Provision, scope: t.Scope}, true
		}
		role, err := ParseRole(t.Role)
		return caller{name: t.Name, role: role}, err == nil
	}
	return caller{}, false
}
