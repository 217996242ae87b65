package accounts

import (
	"fmt"
	"strings"
	"testing"
)

func TestASecondImportKeepsRightsOrNamesTheChange(t *testing.T) {
	const (
		emqx     = "user_id,password_hash,is_superuser\nada,8e1843033a0f6ee52e2f618aa8ebbef4,"
		limit    = "user,roles\nada,tasmota"
		app      = "user,kind\nada,app"
		exported = `{"user": "ada", "roles": ["app"]}`
		role     = `{"role": "app", "rules": [{"allow": "both", "topics": ["%s"]}]}`
	)
	for _, x := range []struct{ first, edit, second, roles, warning string }{
		{emqx + "true", app, emqx + "true", "[app]", ""},
		{emqx + "true", app, emqx, "[app]", ""},
		{emqx + "true", limit, emqx + "true", "[tasmota]", `"ada" is a superuser in the file`},
		{emqx + "true", "user,kind\nada,other", emqx + "true", "[other]", `"ada" is a superuser in the file`},
		{emqx + "true", limit, emqx + "false", "[tasmota]", ""},
		{emqx + "true", app, emqx + "false", "[other]", `roles from "app" to "other"`},
		{emqx + "false", "user,roles\nada,app", emqx + "false", "[app]", ""},
		{emqx + "false", limit, app, "[tasmota app]", `roles from "tasmota" to "tasmota app"`},
		{app, limit, app, "[tasmota]", ""},
		{app, limit, "user,kind,roles\nada,app,tasmota", "[tasmota app]", "roles from"},
		{exported, limit, exported, "[app]", `roles from "tasmota" to "app"`},
		{exported, "user,client_id\nada,one", exported, "[app]", `client_id from "one" to ""`},
		{exported, "user,attribute.site\nada,oslo", exported, "[app]", `attribute.site from "oslo" to ""`},
		{app, app, "user,attribute.site\nada,oslo", "[app]", `attribute.site from "" to "oslo"`},
		{app, app, "user,plain\nada,yes", "[app]", `plain from "false" to "true"`},
		{app, fmt.Sprintf(role, "a"), fmt.Sprintf(role, "#"), "[app]", `rules of the role "app"`},
		{app, fmt.Sprintf(role, "a"), fmt.Sprintf(role, "a"), "[app]", ""},
	} {
		k := open(t, "")
		var warnings string
		for _, text := range []string{x.first, x.edit, x.second} {
			var o ImportOptions
			if strings.HasPrefix(text, emqx) {
				o.Hash = "md5:disable"
			}
			r, err := k.Import(t.Context(), Actor{}, []byte(text), o)
			k.must(err)
			warnings = strings.Join(r.Warnings, "\n")
		}
		roles := fmt.Sprint(k.Table().User("ada").Roles)
		if roles != x.roles || !strings.Contains(warnings, x.warning) || (x.warning == "" && warnings != "") {
			t.Errorf("%q after %q: got %s and %q, want %s and %q", x.second, x.edit, roles, warnings, x.roles, x.warning)
		}
	}
}
