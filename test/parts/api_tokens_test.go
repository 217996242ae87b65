package parts_test

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/test/apitest"
)

// TestTokens: each role may do what it may, a wrong token nothing at all, and one that is taken away no more.
func TestTokens(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	file := w.Tokens
	secrets := map[api.Role]string{}
	for _, r := range []api.Role{api.Read, api.Operate, api.Admin} {
		secret, err := api.AddToken(file, r.String(), r)
		if err != nil {
			t.Fatal(err)
		}
		secrets[r] = secret
	}
	text, err := os.ReadFile(file)
	if fi, errStat := os.Stat(file); err != nil || errStat != nil || fi.Mode().Perm() != 0o600 ||
		strings.Contains(string(text), secrets[api.Read]) {
		t.Errorf("%s %v %v", text, err, errStat)
	}
	for _, o := range w.Table {
		if o.Need == api.Open { // see TestLoginLink
			continue
		}
		path := strings.ReplaceAll(o.Path, "{client_id}", "nobody")
		url := "http://" + w.URL + api.Prefix + path
		if o.Is(api.Tapping) { // they last until the caller ends them
			url += "?period=1ms"
		}
		if a, _ := apitest.Ask(t, o.Method, url); a.StatusCode != http.StatusUnauthorized {
			t.Errorf("%s without a token: %s", o.Name, a.Status)
		}
		if a, _ := apitest.Ask(t, o.Method, url, "Authorization: Bearer "+secrets[api.Read]+"x"); a.StatusCode != http.StatusUnauthorized {
			t.Errorf("%s with a wrong token: %s", o.Name, a.Status)
		}
		for role, secret := range secrets {
			a, body := apitest.Ask(t, o.Method, url, "Authorization: Bearer "+secret)
			forbidden := a.StatusCode == http.StatusForbidden
			if forbidden != (role < min(o.Need, api.Admin)) || a.StatusCode == http.StatusUnauthorized {
				t.Errorf("%s as %s: got %s %s, want no 401, and 403 exactly for the roles below %s",
					o.Name, role, a.Status, body, min(o.Need, api.Admin))
			}
		}
	}
	if err := os.Chmod(file, 0o640); err != nil {
		t.Fatal(err)
	}
	if err := api.RemoveToken(file, "read"); err != nil {
		t.Fatal(err)
	}
	if fi, err := os.Stat(file); err != nil || fi.Mode().Perm() != 0o640 { // whose group reads it still does
		t.Errorf("%v %v", fi.Mode(), err)
	}
	if err := api.RemoveToken(file, "read"); !errors.Is(err, api.ErrNoToken) {
		t.Error(err)
	}
	if a, _ := apitest.Ask(t, "GET", "http://"+w.URL+api.Prefix+"/stats",
		"Authorization: Bearer "+secrets[api.Read]); a.StatusCode != http.StatusUnauthorized {
		t.Errorf("taken away: %s", a.Status)
	}
	// While the file has a fault, the tokens before it count, and no others.
	admits := func(what string, role api.Role, want bool) {
		t.Helper()
		a, _ := apitest.Ask(t, "GET", "http://"+w.URL+api.Prefix+"/stats", "Authorization: Bearer "+secrets[role])
		if got := a.StatusCode != http.StatusUnauthorized; got != want {
			t.Errorf("%s, as %s: admitted = %v (%s), want %v", what, role, got, a.Status, want)
		}
	}
	kept, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for what, spoil := range map[string]func() error{
		"damaged": func() error { return os.WriteFile(file, append(text, "x\n"...), 0o600) },
		"empty":   func() error { return os.Truncate(file, 0) },
		"gone":    func() error { return os.Remove(file) },
	} {
		if err := os.WriteFile(file, kept, 0o600); err != nil {
			t.Fatal(err)
		}
		admits("before it is "+what, api.Admin, true)
		if err := spoil(); err != nil {
			t.Fatal(err)
		}
		admits(what, api.Admin, true)
		admits(what, api.Read, false)
	}
	if err := os.WriteFile(file, kept, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, r := range []api.Role{api.Operate, api.Admin} {
		if err := api.RemoveToken(file, r.String()); err != nil {
			t.Fatal(err)
		}
	}
	admits("after the last was removed", api.Admin, false)
	for _, name := range []string{"", "a:b", "a\nb", strings.Repeat("x", 65)} {
		if _, err := api.AddToken(filepath.Join(t.TempDir(), "t"), name, api.Read); err == nil {
			t.Errorf("the name %q is taken", name)
		}
	}
}

// TestAudit: who has changed what, from where, and how it went; nothing of who only looked, and no payload.
func TestAudit(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	must[api.Stats](w, "stats", nil)
	must[api.Done](w, "publish", map[string]any{"topic": "t", "payload": "hidden"})
	if _, err := call[api.Done](w, "disconnect", map[string]any{"client_id": "nobody"}); err == nil {
		t.Error("nobody was connected")
	}
	got := w.Log.String()
	for _, want := range []string{
		`msg=audit who="control socket" address=@ operation=publish topic=t outcome=ok`,
		`operation=disconnect client_id=nobody code=152 outcome="the client \"nobody\" is not connected"`,
	} {
		if !strings.Contains(got, want) {
			t.Errorf("no %s in\n%s", want, got)
		}
	}
	if strings.Count(got, "msg=audit") != 2 || strings.Contains(got, "hidden") {
		t.Errorf("got the log\n%s\nwant 2 audit lines, without the payload \"hidden\"", got)
	}
}
