package accounts

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/access/identity"
)

func TestNoNameWidensARule(t *testing.T) {
	k := open(t, "")
	k.must(k.role("own", `[{allow: both, topics: ["%u/#"]}]`))
	names := []string{
		"a4:cf:12:0b:33:7e", "a4%3Acf%3A12%3A0b%3A33%3A7e", "+", "#", "/", "lamp/x", "$SYS", "%c", "%u", "%{site}", "a,own", "a own",
		"..", "*", "Küche", "'; reboot", `"\`, strings.Repeat("é", 128),
	}
	for i, name := range names {
		k.must(k.user(name, "other", Fields{Roles: []string{"own"}, Attributes: []string{"site=lamp"}}))
		_, _, err := k.Allow(t.Context(), Actor{}, name, true, fmt.Sprint("given/", i), false)
		k.must(err)
	}
	for i, name := range names {
		want := []string{"devices/" + name + "/#", fmt.Sprint("given/", i)}
		if strings.ContainsAny(name, "+#/") {
			want = want[1:]
		} else if name != "$SYS" {
			want = append([]string{name + "/#"}, want...)
		}
		if got := k.TopicsOf(k.Table().User(name)).Publish; fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%q may publish to %q, want %q", name, got, want)
		}
		if !strings.Contains(name, " ") {
			k.may(name+" publish devices/lamp/x/y no", name+" publish devices/c/x no", name+" subscribe devices/+/# no",
				name+" subscribe # no", name+" subscribe $SYS/# no", name+" publish lamp/x/y no",
				fmt.Sprint(name, " publish given/", i, " yes"), fmt.Sprint(name, " publish given/", i+1, " no"))
		}
	}
	k.may("a4:cf:12:0b:33:7e publish devices/a4:cf:12:0b:33:7e/state yes", "%c publish devices/%c/state yes")

	copied := open(t, "")
	_, err := copied.Import(t.Context(), Actor{}, []byte(k.export()), ImportOptions{})
	if err != nil || copied.export() != k.export() {
		t.Errorf("an import of the export gives %v:\n%s", err, copied.export())
	}
	for _, name := range names {
		k.must(k.RemoveUser(t.Context(), Actor{}, name))
	}
	if roles := k.Roles(); len(roles) != 2 {
		t.Errorf("%d roles are left, want own and other", len(roles))
	}
	for _, name := range []string{"", "(monitor)", "a\nb", "\x1b[2J", "\u009b", "a\x00", "\xff", strings.Repeat("a", 257)} {
		if err := k.user(name, "other", Fields{}); !errors.Is(err, ErrInvalid) {
			t.Errorf("%q: got %v, want a refusal", name, err)
		}
	}
}

func TestAScopeTakesAnyName(t *testing.T) {
	k := open(t, "")
	scope := &identity.Scope{Users: []string{"a4:cf:*", "hub/*", "[ab]?", "5%2A"}, Grants: []string{"other"}}
	k.must(k.AddToken(t.Context(), Actor{}, "shop", "provision", "secret", scope, ""))
	stored := k.Table().Token("shop").Scope
	for name, want := range map[string]bool{
		"a4:cf:12": true, "hub/a/b": true, "[ab]?": true, "5%2A": true, "a4:cd:12": false, "ax": false, "5x": false, "x/hub/a": false,
	} {
		if got := stored.Has(name); got != want {
			t.Errorf("%q has %q: got %v, want %v", stored.Users, name, got, want)
		}
	}
}

func TestCommandsQuoteTheName(t *testing.T) {
	k := open(t, "")
	k.must(k.user("it's $(x)", "app", Fields{}))
	if text := k.settings("it's $(x)").Text; !strings.Contains(text, ` -u 'it'\''s $(x)' `) {
		t.Errorf("got %q, want the user name quoted for a shell", text)
	}
}
