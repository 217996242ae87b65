package api

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/server/accounts"
)

func ofIdentity(o Operation) bool {
	return slices.ContainsFunc(identityOperations(), func(x Operation) bool { return x.Name == o.Name })
}

type params = map[string]any

func (w *world) refused(status int, name string, values params) {
	w.t.Helper()
	_, err := call[any](w, name, values)
	if p, ok := errors.AsType[Problem](err); !ok || p.Status != status {
		w.t.Errorf("%s %v: got %v, want the status %d", name, values, err, status)
	}
}

func TestIdentityOperations(t *testing.T) {
	w := newWorld(t)
	w.refused(http.StatusConflict, "user-add", params{"user": "lamp"})
	w.storeUsers()
	w.server.o.Reach = func() Reach { return Reach{Hosts: []string{"192.0.2.1"}, TLSPort: 8883, CA: "PEM\n"} }

	var secrets []string
	for _, k := range must[Page[DeviceKind]](w, "user-kinds", nil).Items {
		l := must[DeviceLogin](w, "user-add", params{"user": "my-" + k.Kind, "kind": k.Kind})
		secrets = append(secrets, l.Password)
		if l.CA == "" || !strings.Contains(l.Settings, l.Password) || !strings.Contains(l.Settings, "8883") {
			t.Errorf("%s: %+v", k.Kind, l)
		}
	}
	const rules = "[{allow: both, topics: [a]}]"
	must[RoleChange](w, "role-set", params{"role": "r", "rules": rules, "dry_run": true})
	w.refused(http.StatusBadRequest, "user-set", params{"user": "my-other", "role": []string{"r"}})
	must[RoleChange](w, "role-set", params{"role": "r", "rules": rules})
	u := must[AccessUser](w, "user-set", params{"user": "my-other", "role": []string{"r"}, "attribute": []string{"site=oslo"}})
	w.refused(http.StatusConflict, "user-set", params{"user": "my-other", "plain": true, "version": u.Version - 1})
	w.refused(http.StatusConflict, "role-remove", params{"role": "r"})
	w.refused(http.StatusNotFound, "user-disable", params{"user": "nobody"})
	must[Allowance](w, "user-allow", params{"user": "my-other", "action": "publish", "topic": "b"})
	u = must[AccessUser](w, "user-disable", params{"user": "my-other"})
	if !u.Disabled || len(u.Roles) != 2 || u.Attributes["site"] != "oslo" {
		t.Errorf("disabled: %+v", u)
	}
	if u := must[AccessUser](w, "user-enable", params{"user": "my-other"}); u.Disabled {
		t.Errorf("enabled: %+v", u)
	}
	secrets = append(secrets, must[DeviceLogin](w, "user-password", params{"user": "my-other"}).Password)
	must[RemovedName](w, "user-remove", params{"user": "my-other"})
	must[RemovedName](w, "role-remove", params{"role": "r"})
	got := must[Page[StoredRole]](w, "role-list", params{"limit": 4})
	if len(got.Items) != 4 || got.Next == "" || got.Items[0].Name != "esphome" {
		t.Errorf("roles: %+v", got)
	}

	var names []string
	for page := (Page[AccessUser]{}); len(names) == 0 || page.Next != ""; {
		page = must[Page[AccessUser]](w, "users", params{"match": "my-", "limit": 3, "cursor": page.Next})
		for _, u := range page.Items {
			names = append(names, u.Name)
		}
	}
	if got := strings.Join(names, " "); got != "my-esphome my-home-assistant my-tasmota my-zigbee2mqtt" {
		t.Errorf("users: %s", got)
	}

	token := must[NewToken](w, "token-add", params{"name": "shop", "role": "operate"}).Token
	if who, ok := w.server.callerWith(token); !ok || who.role != Operate || len(must[Page[ListedToken]](w, "token-list", nil).Items) != 1 {
		t.Errorf("the token is %v", who)
	}
	must[RemovedName](w, "token-remove", params{"name": "shop"})
	if _, ok := w.server.callerWith(token); ok {
		t.Error("a removed token works")
	}

	aTokenProvisions(w)
	must[EndedLogins](w, "end-logins", nil)
	if got := must[Seen](w, "seen", params{"user": "my-tasmota"}); !got.At.IsZero() {
		t.Errorf("a user that has never connected: %+v", got)
	}

	var export strings.Builder
	o, _ := Find("access-export")
	if w.done[o.Name] = true; w.local.Copy(t.Context(), o, params{"secrets": true}, &export) != nil {
		t.Error("no export")
	}
	large := export.String() + strings.Repeat("\n", 2*bodyBytes)
	if got := must[Import](w, "access-import", params{"file": large}); got.Unchanged != 9 || got.Added+got.Changed > 0 {
		t.Errorf("import: %+v", got)
	}

	trail := must[Page[AuditEntry]](w, "audit", params{"user": "my-other"}).Items
	if len(trail) != 7 || trail[0].After != "" || trail[6].Before != "" {
		t.Errorf("audit: %+v", trail)
	}
	told := w.log.String() + fmt.Sprint(must[Page[AuditEntry]](w, "audit", nil))
	for _, secret := range append(secrets, token, "$sha256$") {
		if strings.Contains(told, secret) {
			t.Errorf("the log or the audit trail has %s", secret)
		}
	}
	w.tried(ofIdentity)
}

func aTokenProvisions(w *world) {
	w.refused(http.StatusBadRequest, "token-add", params{"name": "shop", "role": "provision"})
	w.refused(http.StatusBadRequest, "token-add", params{"name": "shop", "role": "admin", "users": []string{"dev-*"}})
	scope := params{"name": "shop", "role": "provision", "users": []string{"dev-*"}, "grants": []string{"tasmota"}}
	token := must[NewToken](w, "token-add", scope).Token
	status := func(method, path, body string) int {
		r, a := httptest.NewRequest(method, path, strings.NewReader(body)), httptest.NewRecorder()
		r.Header.Set("Authorization", "Bearer "+token)
		w.server.serve(a, r)
		return a.Code
	}
	for _, o := range Operations() { // the path has a name that the token does not manage
		if got := status(o.Method, Prefix+o.Path, `{"user": "x"}`); (got == http.StatusForbidden) == (o.Need == Open) &&
			o.Need != Provision {
			w.t.Errorf("%s answers %d", o.Name, got)
		}
	}
	got := []int{
		status("POST", Prefix+"/access/users", `{"user": "dev-1", "kind": "tasmota"}`), status("DELETE", Prefix+"/access/users/dev-1", ""),
		status("DELETE", Prefix+"/access/users/my-tasmota", ""),
	}
	if !slices.Equal(got, []int{http.StatusOK, http.StatusOK, http.StatusForbidden}) {
		w.t.Errorf("the token gets %v", got)
	}
}

func TestLoginsInTheCatalog(t *testing.T) {
	w, ctx := newWorld(t), t.Context()
	var nodes [3]logins
	valid := func(token string) (n int) {
		for i := range nodes[:2] {
			if _, ok := nodes[i].open(token, time.Now()); ok {
				n++
			}
		}
		return n
	}
	logIn := func(l *logins, id string) string {
		shared := l.share(ctx, nil)
		token, err := l.sign(session{ID: id, Role: "admin", Expires: time.Now().Add(time.Hour)})
		if err != nil || shared != nil {
			t.Fatal(err, shared)
		}
		return token
	}
	early := logIn(&nodes[0], "before the catalog")
	if err := errors.Join(nodes[0].follow(w.catalog), nodes[1].follow(w.catalog)); err != nil || valid(early) != 1 {
		t.Fatal(err)
	}
	a, b := logIn(&nodes[0], "a"), logIn(&nodes[1], "b")
	if valid(early)+valid(a)+valid(b) != 6 {
		t.Error("a login does not work on both nodes")
	}
	s, id, _ := nodes[1].verify(a)
	err := errors.Join(nodes[1].end(ctx, s, id, time.Now()), nodes[2].follow(w.catalog))
	if err != nil || valid(a) != 0 {
		t.Errorf("a logout does not reach the other node: %v", err)
	}
	_, hasA := nodes[2].open(a, time.Now())
	if _, hasB := nodes[2].open(b, time.Now()); hasA || !hasB {
		t.Error("a node that starts later judges otherwise")
	}
	code := nodes[0].newCode(caller{name: "owner", role: Admin}, time.Now())
	if err := nodes[2].endAll(ctx); err != nil || valid(b) != 0 || valid(logIn(&nodes[0], "c")) != 2 {
		t.Errorf("after the end of all logins: %v", err)
	}
	if _, ok := nodes[0].use(code, time.Now()); ok {
		t.Error("an unused link of another node outlasts the end of all logins")
	}
}

// storeUsers enables stored users.
func (w *world) storeUsers() {
	s, err := accounts.Open(w.catalog, accounts.Options{
		Table: identity.NewTable(), Rules: acl.NewAuthorizer(nil), Logger: slog.Default(),
		InPasswordFile: func(string) string { return "" },
	})
	if err != nil {
		w.t.Fatal(err)
	}
	w.server.o.Accounts = s
}
