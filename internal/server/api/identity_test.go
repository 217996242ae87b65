package api

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"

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
	s, err := accounts.Open(w.catalog, accounts.Options{
		Table: identity.NewTable(), Rules: acl.NewAuthorizer(nil), Logger: slog.Default(),
		InPasswordFile: func(string) string { return "" },
	})
	if err != nil {
		t.Fatal(err)
	}
	w.server.o.Accounts = s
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
