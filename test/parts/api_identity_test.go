package parts_test

import (
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/parts/users"
	"github.com/myelin-mqtt/myelin/internal/server/accounts"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

func ofIdentity(o api.Operation) bool {
	var with api.Options
	new(users.API).Extend(&with)
	_, ok := api.Find(with.Operations, o.Name)
	return ok
}

func TestIdentityOperations(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.Refused(http.StatusConflict, "user-add", params{"user": "lamp"})
	w.storeUsers()
	w.parts.Users.Reach = func() accounts.Reach { return accounts.Reach{Hosts: []string{"192.0.2.1"}, TLSPort: 8883, CA: "PEM\n"} }

	var secrets []string
	for _, k := range must[api.Page[users.DeviceKind]](w, "user-kinds", nil).Items {
		l := must[users.DeviceLogin](w, "user-add", params{"user": "my-" + k.Kind, "kind": k.Kind})
		secrets = append(secrets, l.Password)
		if l.CA == "" || !strings.Contains(l.Settings, l.Password) || !strings.Contains(l.Settings, "8883") {
			t.Errorf("%s: got %+v, want a CA, and settings with the password and port 8883", k.Kind, l)
		}
		fields := "host      192.0.2.1\nport      8883  (TLS)\nuser      " + l.User + "\npassword  " + l.Password
		if !strings.HasPrefix(l.Text(), fields) || len(l.Subscribe) == 0 || !strings.Contains(l.Text(), "\npublish   "+l.Publish[0]) {
			t.Errorf("%s prints\n%s\nwant topics to publish and subscribe to, after\n%s", k.Kind, l.Text(), fields)
		}
	}
	const rules = "[{allow: both, topics: [a]}]"
	must[users.RoleChange](w, "role-set", params{"role": "r", "rules": rules, "dry_run": true})
	w.Refused(http.StatusBadRequest, "user-set", params{"user": "my-other", "role": []string{"r"}})
	must[users.RoleChange](w, "role-set", params{"role": "r", "rules": rules})
	u := must[api.AccessUser](w, "user-set", params{"user": "my-other", "role": []string{"r"}, "attribute": []string{"site=oslo"}})
	w.Refused(http.StatusConflict, "user-set", params{"user": "my-other", "plain": true, "version": u.Version - 1})
	w.Refused(http.StatusConflict, "role-remove", params{"role": "r"})
	w.Refused(http.StatusNotFound, "user-disable", params{"user": "nobody"})
	must[users.Allowance](w, "user-allow", params{"user": "my-other", "action": "publish", "topic": "b"})
	u = must[api.AccessUser](w, "user-disable", params{"user": "my-other"})
	if !u.Disabled || len(u.Roles) != 2 || u.Attributes["site"] != "oslo" {
		t.Errorf("user-disable: got %+v, want a disabled user with 2 roles and site=oslo", u)
	}
	if u := must[api.AccessUser](w, "user-enable", params{"user": "my-other"}); u.Disabled {
		t.Errorf("user-enable: got %+v, want an enabled user", u)
	}
	secrets = append(secrets, must[users.DeviceLogin](w, "user-password", params{"user": "my-other"}).Password)
	must[api.RemovedName](w, "user-remove", params{"user": "my-other"})
	must[api.RemovedName](w, "role-remove", params{"role": "r"})
	got := must[api.Page[users.StoredRole]](w, "role-list", params{"limit": 4})
	if len(got.Items) != 4 || got.Next == "" || got.Items[0].Name != "app" {
		t.Errorf("got %+v, want 4 roles starting with app, and a next page", got)
	}

	var names []string
	for page := (api.Page[api.AccessUser]{}); len(names) == 0 || page.Next != ""; {
		page = must[api.Page[api.AccessUser]](w, "users", params{"match": "my-", "limit": 3, "cursor": page.Next})
		for _, u := range page.Items {
			names = append(names, u.Name)
		}
	}
	if got := strings.Join(names, " "); got != "my-app my-esphome my-home-assistant my-shelly my-tasmota my-zigbee2mqtt" {
		t.Errorf("got users %s, want my-app my-esphome my-home-assistant my-shelly my-tasmota my-zigbee2mqtt", got)
	}

	token := must[api.NewToken](w, "token-add", params{"name": "shop", "role": "operate"}).Token
	if _, who := w.send(token, "GET", w.Find("whoami").Path, ""); !strings.Contains(who, `"role":"operate"`) ||
		len(must[api.Page[api.ListedToken]](w, "token-list", nil).Items) != 1 {
		t.Errorf("the token is %v", who)
	}
	must[api.RemovedName](w, "token-remove", params{"name": "shop"})
	if status, _ := w.send(token, "GET", "/stats", ""); status != http.StatusUnauthorized {
		t.Errorf("a removed token gets %d", status)
	}

	aTokenProvisions(w)
	aTokenOfAUserOnlySendsCommands(w)
	must[api.EndedLogins](w, "end-logins", nil)
	if got := must[users.Seen](w, "seen", params{"user": "my-tasmota"}); !got.At.IsZero() {
		t.Errorf("a user that has never connected: %+v", got)
	}

	var export strings.Builder
	o := w.Find("access-export")
	w.Done[o.Name] = true
	if w.Local.Copy(t.Context(), o, params{"secrets": true}, &export) != nil {
		t.Error("no export")
	}
	large := export.String() + strings.Repeat("\n", 2*bodyLimit)
	if got := must[users.Import](w, "access-import", params{"file": large}); got.Unchanged != 13 || got.Added+got.Changed > 0 {
		t.Errorf("access-import: got %+v, want 13 unchanged and none added or changed", got)
	}

	trail := must[api.Page[users.AuditEntry]](w, "audit", params{"user": "my-other"}).Items
	if len(trail) != 7 || trail[0].After != "" || trail[6].Before != "" {
		t.Errorf("got audit trail %+v, want 7 entries, from the removal back to the creation", trail)
	}
	told := w.Log.String() + fmt.Sprint(must[api.Page[users.AuditEntry]](w, "audit", nil))
	for _, secret := range append(secrets, token, "$sha256$") {
		if strings.Contains(told, secret) {
			t.Errorf("the log or the audit trail has %s", secret)
		}
	}
	w.Tried(ofIdentity)
}

func aTokenProvisions(w *world) {
	w.Refused(http.StatusBadRequest, "token-add", params{"name": "shop", "role": "provision"})
	w.Refused(http.StatusBadRequest, "token-add", params{"name": "shop", "role": "admin", "users": []string{"dev-*"}})
	scope := params{"name": "shop", "role": "provision", "users": []string{"dev-*"}, "grants": []string{"tasmota"}}
	token := must[api.NewToken](w, "token-add", scope).Token
	status := func(method, path, body string) int {
		code, _ := w.send(token, method, path, body)
		return code
	}
	for _, o := range w.Table { // the path has a name that the token does not manage
		if got := status(o.Method, o.Path, `{"user": "x"}`); (got == http.StatusForbidden) == (o.Need == api.Open) &&
			o.Need != api.Provision {
			w.T.Errorf("%s answers %d", o.Name, got)
		}
	}
	got := []int{
		status("POST", "/access/users", `{"user": "dev-1", "kind": "tasmota"}`),
		status("DELETE", "/access/users/dev-1", ""),
		status("DELETE", "/access/users/my-tasmota", ""),
	}
	if !slices.Equal(got, []int{http.StatusOK, http.StatusOK, http.StatusForbidden}) {
		w.T.Errorf("the token gets %v", got)
	}
}

func aTokenOfAUserOnlySendsCommands(w *world) {
	w.Refused(http.StatusNotFound, "token-add", params{"name": "app", "user": "app"})
	must[params](w, "user-add", params{"user": "app", "kind": "other"})
	w.Refused(http.StatusBadRequest, "token-add", params{"name": "app", "user": "app", "role": "admin"})
	token := must[api.NewToken](w, "token-add", params{"name": "app", "user": "app"}).Token
	allowed := []string{"publish", "request", "outcomes", "tracked", "withdraw-tracked"}
	for _, o := range append(slices.Clone(w.Table), api.Operation{Name: "mqtt", Method: "POST", Path: "/mqtt", Need: api.Operate}) {
		got, _ := w.send(token, o.Method, o.Path, "{}")
		if (got == http.StatusForbidden) == (o.Need == api.Open || slices.Contains(allowed, o.Name)) {
			w.T.Errorf("%s answers %d to the token of a user", o.Name, got)
		}
	}
	must[params](w, "user-remove", params{"user": "app"})
	must[params](w, "user-add", params{"user": "app", "kind": "other"})
	if got, _ := w.send(token, "GET", "/outcomes", ""); got != http.StatusUnauthorized {
		w.T.Errorf("the token of a removed user gets %d after the name was taken again", got)
	}
	must[params](w, "user-remove", params{"user": "app"})
	must[params](w, "token-remove", params{"name": "app"})
}

// send sends a request with a token to the server's listener, and returns the status and the body of the answer.
func (w *world) send(token, method, path, body string) (int, string) {
	w.T.Helper()
	r, err := http.NewRequest(method, "http://"+w.URL+api.Prefix+path, strings.NewReader(body))
	if err != nil {
		w.T.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+token)
	r.Close = true
	a, err := http.DefaultClient.Do(r)
	if err != nil {
		w.T.Fatal(err)
	}
	defer a.Body.Close()
	text, err := io.ReadAll(a.Body)
	if err != nil {
		w.T.Fatal(err)
	}
	return a.StatusCode, string(text)
}

// storeUsers enables stored users.
func (w *world) storeUsers() {
	s, err := accounts.Open(w.Catalog, accounts.Options{
		Table: identity.NewTable(), Rules: acl.NewAuthorizer(nil), Logger: slog.Default(),
		InPasswordFile: func(string) string { return "" },
	})
	if err != nil {
		w.T.Fatal(err)
	}
	w.parts.Users.Accounts = s
}

func TestEachNameReachesItsUser(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.storeUsers()
	for _, name := range []string{"-", "a4:cf:12", "/", "-/disable", "..", "a/../-", "?user=-", "#", "%2D", " a ", "{user}"} {
		must[users.DeviceLogin](w, "user-add", params{"user": name})
		if name == "-" { // the others must leave it alone
			continue
		}
		rule := must[users.Allowance](w, "user-allow", params{"user": name, "action": "publish", "topic": "a/#"})
		must[users.RoleChange](w, "role-set", params{"role": rule.Role, "rules": "[]"})
		if u := must[api.AccessUser](w, "user-disable", params{"user": name}); u.Name != name || !u.Disabled {
			t.Errorf("user-disable: got %+v, want the disabled user %q", u, name)
		}
		must[api.RemovedName](w, "user-remove", params{"user": name})
	}
	left := must[api.Page[api.AccessUser]](w, "users", params{"name": "-"}).Items
	if len(left) != 1 || left[0].Disabled || len(left[0].Roles) != 1 {
		t.Errorf("the user - is now %+v", left)
	}
}
