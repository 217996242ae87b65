package users

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// describeToken returns a stored token without its secret.
func describeToken(t *identity.Token) api.ListedToken {
	scope := cmp.Or(t.Scope, new(identity.Scope))
	owner := cmp.Or(t.Owner, new(identity.Owner))
	return api.ListedToken{Name: t.Name, Role: t.Role, Stored: true, Users: scope.Users, Grants: scope.Grants, User: owner.Name}
}

func listTokens(_ context.Context, e editor, _ *api.None) (page api.Page[api.ListedToken], _ error) {
	_, inFile := e.server.FileTokens()
	for _, t := range inFile {
		page.Items = append(page.Items, api.ListedToken{Name: t.Name, Role: t.Role.String()})
	}
	for t := range e.Table().Tokens() {
		page.Items = append(page.Items, describeToken(t))
	}
	slices.SortFunc(page.Items, func(a, b api.ListedToken) int { return strings.Compare(a.Name, b.Name) })
	return page, nil
}

type addTokenIn struct {
	Name   string   `json:"name" use:"argreq" doc:"Name of the token."`
	Role   string   `json:"role,omitempty" doc:"What the token may do: read, operate, admin or provision. Default: read."`
	User   string   `json:"user,omitempty" doc:"Instead of a role: a stored user. The token can only send commands, with this user's topic rights."`
	Users  []string `json:"users,omitempty" doc:"For the provision role: the users that the token manages. * matches any text."`
	Grants []string `json:"grants,omitempty" doc:"For the provision role: the roles that the token may grant. It cannot manage users with other roles."`
}

func addToken(ctx context.Context, e editor, in *addTokenIn) (api.NewToken, error) {
	if err := e.notInTokenFile(in.Name); err != nil {
		return api.NewToken{}, err
	}
	switch _, err := api.ParseRole(in.Role); {
	case in.User != "" && in.Role != "":
		return api.NewToken{}, api.BadRequest("role: a token with a user has only that user's rights", "leave the role out")
	case in.User != "":
		in.Role = api.User.String()
	case in.Role == "":
		in.Role = api.Read.String()
	case err != nil && in.Role != api.Provision.String():
		return api.NewToken{}, api.BadRequest(fmt.Sprintf("role: %.100q is not allowed", in.Role),
			"use one of read, operate, admin, provision")
	}
	var scope *identity.Scope
	if in.Role == api.Provision.String() {
		scope = &identity.Scope{Users: in.Users, Grants: in.Grants}
	} else if len(in.Users)+len(in.Grants) > 0 {
		return api.NewToken{}, api.BadRequest("users and grants do not limit the role "+in.Role, "use the role provision")
	}
	secret := api.NewSecret()
	return api.NewToken{Token: secret}, e.AddToken(ctx, e.by, in.Name, in.Role, secret, scope, in.User)
}

type tokenIn struct {
	Name string `path:"name" doc:"Name of the token."`
}

func removeToken(ctx context.Context, e editor, in *tokenIn) (api.RemovedName, error) {
	if err := e.notInTokenFile(in.Name); err != nil && e.Table().Token(in.Name) == nil {
		return api.RemovedName{}, err
	}
	return api.RemovedName{Removed: in.Name}, e.RemoveToken(ctx, e.by, in.Name)
}

func (e editor) notInTokenFile(name string) error {
	file, inFile := e.server.FileTokens()
	if !slices.ContainsFunc(inFile, func(t api.Token) bool { return t.Name == name }) {
		return nil
	}
	return api.Problem{
		Status: http.StatusConflict, Detail: fmt.Sprintf("the token %q belongs to %s", name, file),
		Hint: "`myelin ctl token remove` on the broker's host removes it from that file",
	}
}

// storedToken looks up a stored API token by its hash, and returns the identity that the token authenticates. The
// comparison need not take constant time, because its timing can reveal only hashes, not tokens.
func (a *API) storedToken(hash [sha256.Size]byte) (api.Sender, bool) {
	if a.Accounts == nil {
		return api.Sender{}, false
	}
	for t := range a.Accounts.Table().Tokens() {
		if t.Hash != hash {
			continue
		}
		if t.Owner != nil {
			u := a.Accounts.Table().User(t.Owner.Name)
			return api.Sender{Name: t.Name, Role: api.User, User: t.Owner.Name}, u != nil && u.ID == t.Owner.ID && !u.Disabled
		}
		if t.Scope != nil {
			return api.Sender{Name: t.Name, Role: api.Provision, Scope: t.Scope}, true
		}
		role, err := api.ParseRole(t.Role)
		return api.Sender{Name: t.Name, Role: role}, err == nil
	}
	return api.Sender{}, false
}
