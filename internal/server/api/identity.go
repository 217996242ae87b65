package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/server/accounts"
)

func identityOperations() []Operation {
	const get, post, del = http.MethodGet, http.MethodPost, http.MethodDelete
	return []Operation{
		identityOp("user-add", post, "/access/users", "Add a user or a device, and show its settings with a new password, once.", addUser),
		identityOp("user-set", post, "/access/users/{user}", "Change the roles, attributes and other settings of a user.", setUser),
		identityOp("user-password", post, "/access/users/{user}/password",
			"Give a user a new password. The old one works until the new one is first used.", newPassword),
		identityOp("user-allow", post, "/access/users/{user}/allow",
			"Let one user publish or subscribe to a topic that no rule covers. The rule goes into a role of its own.", allowUser),
		identityOp("user-disable", post, "/access/users/{user}/disable",
			"End the connections of a user, and refuse new ones. Its sessions stay, and its wills are not published.", disableUser),
		identityOp("user-enable", post, "/access/users/{user}/enable", "Let a disabled user connect again.", enableUser),
		identityOp("user-remove", del, "/access/users/{user}",
			"Remove a user with its connections, sessions, queues and wills. "+
				"No certificate, token or service can use its name until it is added again.", removeUser),
		identityOp("seen", get, "/access/seen",
			"Show when a stored user last connected to this node, even if it has left. Only recent users are known.", seen),
		identityOp("user-kinds", get, "/access/kinds", "List the kinds of devices that have ready settings and rules.", kinds),
		identityOp("role-list", get, "/access/roles", "List the stored roles with their rules.", roles),
		identityOp("role-set", post, "/access/roles/{role}",
			"Add a role, or replace its rules. The answer lists the subscriptions of connected clients that end.", setRole),
		identityOp("role-remove", del, "/access/roles/{role}", "Remove a role that no user has.", removeRole),
		identityOp("token-list", get, "/access/tokens", "List the tokens of the API.", listTokens),
		identityOp("token-add", post, "/access/tokens", "Create a token of the API, and show it once.", addToken),
		identityOp("token-remove", del, "/access/tokens/{name}", "Remove a stored token of the API.", removeToken),
		identityOp("access-export", get, "/access/export",
			"Export the stored roles and users, as one JSON object in each line.", exportUsers),
		identityOp("access-import", post, importPath,
			"Add and change the users and roles of a file: an export, a password file or CSV. If a line has a fault, nothing changes.",
			importUsers),
		identityOp("audit", get, "/access/audit", "List the changes of stored users, roles and tokens, newest first.", audit),
	}
}

// editor is a caller who may change stored users.
type editor struct {
	*accounts.Service
	server *Server
	by     accounts.Actor
}

// identityOp is op for a function that needs stored users.
func identityOp[In, Out any](name, method, path, doc string, f func(context.Context, editor, *In) (Out, error)) Operation {
	need := Admin
	if slices.Contains(strings.Fields("user-add user-set user-password user-disable user-enable user-remove user-kinds"), name) {
		need = Provision // package accounts checks the scope
	}
	return op(name, method, path, need, doc, func(ctx context.Context, s *Server, in *In) (out Out, err error) {
		if s.o.Accounts == nil {
			return out, Problem{
				Status: http.StatusConflict, Detail: "this broker stores no users, roles and tokens",
				Hint: "start a new one with `myelin serve --init`, or set `identity.enabled: true` and restart it; " +
					"see docs/users.md first, because it then denies what no rule allows",
			}
		}
		who := callerOf(ctx)
		out, err = f(ctx, editor{s.o.Accounts, s, accounts.Actor{Name: who.name, Address: who.address, Scope: who.scope}}, in)
		return out, accountsProblem(err)
	})
}

// accountsProblem turns the errors that are the caller's into problems.
func accountsProblem(err error) error {
	for kind, status := range map[error]int{
		accounts.ErrInvalid: http.StatusBadRequest, accounts.ErrNotFound: http.StatusNotFound, accounts.ErrConflict: http.StatusConflict,
		accounts.ErrForbidden: http.StatusForbidden,
	} {
		if !errors.Is(err, kind) {
			continue
		}
		p := Problem{Status: status, Detail: err.Error()}
		for _, f := range fault.Of(err) {
			p.Hint = cmp.Or(p.Hint, f.Hint)
		}
		return p
	}
	return err
}

// Reach is how devices reach the broker.
type Reach = accounts.Reach

// DeviceLogin is what a device needs to connect.
type DeviceLogin struct {
	User     string   `json:"user"`
	Password string   `json:"password,omitempty" doc:"It is not stored, and cannot be shown again. Absent if it was chosen."`
	CA       string   `json:"ca,omitempty" doc:"The certificate of the broker's own authority, in PEM. Absent if it has none."`
	Settings string   `json:"settings" doc:"Text for the device, by its kind."`
	Notes    []string `json:"notes" doc:"What to do with the settings."`
}

// Text returns the answer for a terminal.
func (l DeviceLogin) Text() string {
	text := "user      " + l.User + "\n"
	if l.Password != "" {
		text += "password  " + l.Password + "  (it cannot be shown again)\n"
	}
	text += "\n" + l.Settings + "\n" + strings.Join(l.Notes, "\n") + "\n"
	if strings.Contains(text, "myelin-ca.pem") {
		text += "\n" + l.CA
	}
	return text
}

// login returns the settings of a user.
func (e editor) login(name, password string) (DeviceLogin, error) {
	u := e.Table().User(name)
	if u == nil {
		return DeviceLogin{}, notFound(fmt.Sprintf("the user %q has just been removed", name), "")
	}
	l := accounts.Login{User: name, Password: password, ClientID: u.ClientID, Plain: u.Plain}
	if e.server.o.Reach != nil {
		l.Reach = e.server.o.Reach()
	}
	kind, err := accounts.FindKind(cmp.Or(u.Kind, "other"))
	if err != nil {
		return DeviceLogin{}, err
	}
	answer := DeviceLogin{User: name, Password: password, CA: l.CA}
	answer.Settings, answer.Notes = kind.Settings(l)
	if answer.Notes = append([]string{}, answer.Notes...); len(u.Roles) == 0 {
		answer.Notes = append(answer.Notes, "The user has no role yet, so it may only do what the file of access rules allows.")
	}
	return answer, nil
}

// userFields are parameters that describe a user.
type userFields struct {
	Role      []string `json:"role,omitempty" doc:"Its roles, in the order in which their rules are checked. They replace those that it has."`
	Attribute []string `json:"attribute,omitempty" doc:"NAME=VALUE, for %{NAME} in the rules of roles. NAME= removes an attribute."`
	ClientID  *string  `json:"client_id,omitempty" doc:"The only client identifier that it may use. Empty: any."`
	Method    []string `json:"method,omitempty" doc:"Other methods of authentication that may vouch for it, such as certificate or jwt."`
	Plain     *bool    `json:"plain,omitempty" doc:"It connects without TLS."`
}

func (f *userFields) fields() accounts.Fields {
	return accounts.Fields{Roles: f.Role, Attributes: f.Attribute, ClientID: f.ClientID, Methods: f.Method, Plain: f.Plain}
}

type addUserIn struct {
	User     string `json:"user" use:"argreq" doc:"Its name: up to 64 letters, digits and ._@-"`
	Kind     string `json:"kind,omitempty" doc:"Kind of device, which has a role with its topics: tasmota, esphome, zigbee2mqtt, home-assistant or other. Default: other, unless roles are given."`
	Password secret `json:"password,omitempty" doc:"A password of your choice. Without it one is generated, which is safer and far faster to check."`
	userFields
}

func addUser(ctx context.Context, e editor, in *addUserIn) (DeviceLogin, error) {
	if in.Kind == "" && in.Role == nil {
		in.Kind = "other"
	}
	password, err := e.AddUser(ctx, e.by, in.User, in.Kind, string(in.Password), in.fields())
	if err != nil {
		return DeviceLogin{}, err
	}
	return e.login(in.User, password)
}

type userIn struct {
	User string `path:"user" json:"-" doc:"Name of the user."`
}

type versionIn struct {
	Version int64 `json:"version,omitempty" doc:"The version that you have seen. The change is refused with 409 if there is a newer one."`
}

type setUserIn struct {
	userIn
	userFields
	versionIn
}

func setUser(ctx context.Context, e editor, in *setUserIn) (AccessUser, error) {
	return e.after(in.User, e.SetUser(ctx, e.by, in.User, uint64(in.Version), in.fields()))
}

func disableUser(ctx context.Context, e editor, in *userIn) (AccessUser, error) {
	return e.after(in.User, e.Disable(ctx, e.by, in.User))
}

func enableUser(ctx context.Context, e editor, in *userIn) (AccessUser, error) {
	return e.after(in.User, e.SetUser(ctx, e.by, in.User, 0, accounts.Fields{Disabled: new(false)}))
}

// after describes a user after a change.
func (e editor) after(name string, err error) (AccessUser, error) {
	if u := e.Table().User(name); u != nil && err == nil {
		return storedUser(u), nil
	}
	return AccessUser{Name: name}, err
}

func storedUser(u *identity.User) AccessUser {
	return AccessUser{
		Name: u.Name, Roles: u.Roles, Password: u.Password != "", Stored: true, Disabled: u.Disabled, Plain: u.Plain, Kind: u.Kind,
		ClientID: u.ClientID, Attributes: accounts.Attributes(u), Methods: u.Methods, Version: u.Version,
	}
}

// RemovedName names what was removed.
type RemovedName struct {
	Removed string `json:"removed"`
}

func removeUser(ctx context.Context, e editor, in *userIn) (RemovedName, error) {
	return RemovedName{in.User}, e.RemoveUser(ctx, e.by, in.User)
}

type passwordIn struct {
	userIn
	Revoke   bool   `json:"revoke,omitempty" doc:"End the old password now, with its connections."`
	Password secret `json:"password,omitempty" doc:"A password of your choice. Without it one is generated."`
}

func newPassword(ctx context.Context, e editor, in *passwordIn) (DeviceLogin, error) {
	password, err := e.NewPassword(ctx, e.by, in.User, string(in.Password), in.Revoke)
	if err != nil {
		return DeviceLogin{}, err
	}
	return e.login(in.User, password)
}

type allowIn struct {
	userIn
	Action string `json:"action" use:"argreq" enum:"publish,subscribe" doc:"What the user may do."`
	Topic  string `json:"topic" use:"argreq" doc:"Topic name, or for subscribe a topic filter."`
	DryRun bool   `json:"dry_run,omitempty" doc:"Only show the rule."`
}

// Allowance is a rule for one user.
type Allowance struct {
	Role string `json:"role" doc:"The role that gets the rule."`
	Rule string `json:"rule" doc:"The rule in JSON."`
}

func allowUser(ctx context.Context, e editor, in *allowIn) (a Allowance, err error) {
	a.Role, a.Rule, err = e.Allow(ctx, e.by, in.User, in.Action == "publish", in.Topic, in.DryRun)
	return a, err
}

// DeviceKind is a kind of device.
type DeviceKind struct {
	Kind  string `json:"kind"`
	Title string `json:"title"`
}

func kinds(context.Context, editor, *none) (page Page[DeviceKind], _ error) {
	for _, k := range accounts.Kinds() {
		page.Items = append(page.Items, DeviceKind{k.Name, k.Title})
	}
	return page, nil
}
