package api

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestTokens: each role may do what it may, a wrong token nothing at all, and one that is taken away no more.
func TestTokens(t *testing.T) {
	w := newWorld(t)
	file := w.tokens
	secrets := map[Role]string{}
	for _, r := range []Role{Read, Operate, Admin} {
		secret, err := AddToken(file, r.String(), r)
		if err != nil {
			t.Fatal(err)
		}
		secrets[r] = secret
	}
	text, err := os.ReadFile(file)
	if fi, errStat := os.Stat(file); err != nil || errStat != nil || fi.Mode().Perm() != 0o600 ||
		strings.Contains(string(text), secrets[Read]) {
		t.Errorf("%s %v %v", text, err, errStat)
	}
	for _, o := range Operations() {
		if o.Need == Open { // see TestLoginLink
			continue
		}
		path := strings.ReplaceAll(o.Path, "{client_id}", "nobody")
		url := "http://" + w.url + Prefix + path
		if o.Taps() { // they last until somebody ends them
			url += "?period=1ms"
		}
		if a, _ := ask(t, o.Method, url); a.StatusCode != http.StatusUnauthorized {
			t.Errorf("%s without a token: %s", o.Name, a.Status)
		}
		if a, _ := ask(t, o.Method, url, "Authorization: Bearer "+secrets[Read]+"x"); a.StatusCode != http.StatusUnauthorized {
			t.Errorf("%s with a wrong token: %s", o.Name, a.Status)
		}
		for role, secret := range secrets {
			a, body := ask(t, o.Method, url, "Authorization: Bearer "+secret)
			forbidden := a.StatusCode == http.StatusForbidden
			if forbidden != (role < min(o.Need, Admin)) || a.StatusCode == http.StatusUnauthorized {
				t.Errorf("%s as %s: %s %s", o.Name, role, a.Status, body)
			}
		}
	}
	if err := os.Chmod(file, 0o640); err != nil {
		t.Fatal(err)
	}
	if err := RemoveToken(file, "read"); err != nil {
		t.Fatal(err)
	}
	if fi, err := os.Stat(file); err != nil || fi.Mode().Perm() != 0o640 { // whose group reads it still does
		t.Errorf("%v %v", fi.Mode(), err)
	}
	if err := RemoveToken(file, "read"); !errors.Is(err, ErrNoToken) {
		t.Error(err)
	}
	if a, _ := ask(t, "GET", "http://"+w.url+Prefix+"/stats",
		"Authorization: Bearer "+secrets[Read]); a.StatusCode != http.StatusUnauthorized {
		t.Errorf("taken away: %s", a.Status)
	}
	// While the file has a fault, the tokens before it count, and no others.
	admits := func(what string, role Role, want bool) {
		t.Helper()
		a, _ := ask(t, "GET", "http://"+w.url+Prefix+"/stats", "Authorization: Bearer "+secrets[role])
		if got := a.StatusCode != http.StatusUnauthorized; got != want {
			t.Errorf("%s, as %s: %s", what, role, a.Status)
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
		admits("before it is "+what, Admin, true)
		if err := spoil(); err != nil {
			t.Fatal(err)
		}
		admits(what, Admin, true)
		admits(what, Read, false)
	}
	if err := os.WriteFile(file, kept, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, r := range []Role{Operate, Admin} {
		if err := RemoveToken(file, r.String()); err != nil {
			t.Fatal(err)
		}
	}
	admits("after the last was removed", Admin, false)
	for _, name := range []string{"", "a:b", "a\nb", strings.Repeat("x", 65)} {
		if _, err := AddToken(filepath.Join(t.TempDir(), "t"), name, Read); err == nil {
			t.Errorf("the name %q is taken", name)
		}
	}
}

// FuzzParseTokens: whatever the file has is tokens of a role, or an error.
func FuzzParseTokens(f *testing.F) {
	f.Add([]byte("# mine\nann:read:" + strings.Repeat("0f", 32) + "\n"))
	f.Add([]byte("ann:open:00"))
	f.Add([]byte("::"))
	f.Fuzz(func(t *testing.T, text []byte) {
		all, err := parseTokens("f", text)
		for _, x := range all {
			if err == nil && (x.Role < Read || x.Role > Admin) {
				t.Errorf("%+v", x)
			}
		}
	})
}

// TestAudit: who has changed what, from where, and how it went; nothing of who only looked, and no payload.
func TestAudit(t *testing.T) {
	w := newWorld(t)
	must[Stats](w, "stats", nil)
	must[Done](w, "publish", map[string]any{"topic": "t", "payload": "hidden"})
	if _, err := call[Done](w, "disconnect", map[string]any{"client_id": "nobody"}); err == nil {
		t.Error("nobody was connected")
	}
	got := w.log.String()
	for _, want := range []string{
		`msg=audit who="control socket" address=@ operation=publish topic=t outcome=ok`,
		`operation=disconnect client_id=nobody code=152 outcome="the client \"nobody\" is not connected"`,
	} {
		if !strings.Contains(got, want) {
			t.Errorf("no %s in\n%s", want, got)
		}
	}
	if strings.Count(got, "msg=audit") != 2 || strings.Contains(got, "hidden") {
		t.Errorf("got\n%s", got)
	}
}
