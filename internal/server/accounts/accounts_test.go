package accounts

import (
	"cmp"
	"context"
	"crypto/rsa"
	"errors"
	"fmt"
	"log/slog"
	"math/big"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/access/auth"
	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// kept is a Service on a store on disk.
type kept struct {
	*Service
	t *testing.T
}

// open returns a Service beside a file of access rules, which may be empty, and a password file with the user "filed".
func open(t *testing.T, rules string) kept {
	t.Helper()
	var policy *acl.Policy
	if rules != "" {
		p, faults := acl.Parse("rules.yaml", acl.YAML, []byte(rules))
		policy = p
		if faults != nil {
			t.Fatal(faults)
		}
	}
	k := kept{t: t}
	quiet := slog.New(slog.DiscardHandler)
	use := func(c store.Catalog) (err error) {
		k.Service, err = Open(c, Options{
			Table: identity.NewTable(), Rules: acl.NewAuthorizer(policy), Logger: quiet,
			InPasswordFile: func(user string) string { return map[string]string{"filed": "passwords"}[user] },
		})
		return err
	}
	o := broker.Options{NoListeners: true, DataDir: t.TempDir(), Logger: quiet}
	privileged.OptionsOf(&o).UseCatalog = use
	b, err := broker.New(o)
	k.must(err)
	t.Cleanup(b.Close)
	return k
}

func (k kept) must(err error) {
	k.t.Helper()
	if err != nil {
		k.t.Fatal(err)
	}
}

func (k kept) role(name, rules string) error {
	_, err := k.SetRole(context.Background(), Actor{}, name, []byte(rules), 0, false)
	return err
}

func (k kept) user(name, kind string, f Fields) error {
	_, err := k.AddUser(context.Background(), Actor{}, name, kind, "", f)
	return err
}

// may checks lines of the form "user publish|subscribe topic yes|no".
func (k kept) may(lines ...string) {
	k.t.Helper()
	for _, l := range lines {
		w := strings.Fields(l)
		d, _ := k.o.Rules.Explain(&acl.Query{User: w[0], Client: "c", Publish: w[1] == "publish", Topic: w[2]}, nil)
		if d.Allow != (w[3] == "yes") {
			k.t.Errorf("%s: decided otherwise by %s", l, d.Rule)
		}
	}
}

func (k kept) export() string {
	var b strings.Builder
	k.must(k.Export(&b, true))
	return b.String()
}

func TestOrderOfRules(t *testing.T) {
	k := open(t, `
roles: [guest]
users: {named: [guest]}
rules:
  - {deny: both, topics: ["secret/#"]}
  - {allow: subscribe, roles: [guest], topics: [news]}
tests:
  - {user: ada, action: publish, topic: door, expect: deny}`)
	k.may("nobody publish a no")
	k.must(k.role("site", `[{deny: both, topics: ["sites/%{site}/admin/#"]}, {allow: both, topics: ["sites/%{site}/#", "%{site}/x"]}]`))
	k.must(k.role("wide", `[{allow: both, topics: ["sites/#", "secret/#"]}]`))
	k.must(k.user("ada", "", Fields{Roles: []string{"site", "guest"}, Attributes: []string{"site=oslo"}}))
	k.must(k.user("bob", "", Fields{Roles: []string{"site", "wide"}}))
	k.must(k.user("eve", "", Fields{Roles: []string{"wide", "site"}, Attributes: []string{"site=$SYS"}}))
	k.may("ada publish sites/oslo/a yes", "ada publish sites/rome/a no", "ada subscribe sites/oslo/# no", "ada subscribe news yes",
		"bob publish sites/oslo/a no", "bob publish sites//a no", "bob subscribe news no",
		"eve publish sites/$SYS/admin/a yes", "eve publish secret/a no", "eve subscribe $SYS/x no")

	allow := func(user, topic string) error {
		_, _, err := k.Allow(t.Context(), Actor{}, user, true, topic, false)
		return err
	}
	k.must(allow("ada", "window"))
	k.may("ada publish window yes", "bob publish window no")
	for what, err := range map[string]error{
		"a change that fails a test": allow("ada", "door"),
		"lifting a denial":           allow("ada", "secret/a"),
		"a placeholder from a topic": allow("ada", "a/%c"),
		"a user of the rules":        k.user("named", "other", Fields{}),
		"a user of the passwords":    k.user("filed", "other", Fields{}),
		"a role of the file":         k.role("guest", "[]"),
		"a condition in a role":      k.role("r", "[{allow: both, topics: [a], when: tls}]"),
		"users in a role":            k.role("r", "[{allow: both, topics: [a], users: [ada]}]"),
		"a misspelt attribute":       k.role("r", `[{deny: both, topics: ["%{site/a"]}]`),
		"a wildcard as a name":       k.user("+", "tasmota", Fields{}),
		"a line in an attribute":     k.user("new", "other", Fields{Attributes: []string{"a=b\nsite=oslo"}}),
		"the topics of others":       k.user("homeassistant", "ESPHome", Fields{}),
		"the group of all Tasmotas":  k.user("tasmotas", "tasmota", Fields{}),
	} {
		if !errors.Is(err, ErrInvalid) && !errors.Is(err, ErrConflict) {
			t.Errorf("%s: got %v", what, err)
		}
	}
	k.must(k.RemoveUser(t.Context(), Actor{}, "ada"))
	k.must(k.user("ada", "other", Fields{}))
	k.may("ada publish window no", "ada publish devices/ada/a yes")

	k.must(allow("ada", "window"))
	k.must(k.SetUser(t.Context(), Actor{}, "ada", 0, Fields{Roles: []string{"other", "guest"}}))
	k.must(allow("ada", "roof"))
	k.may("ada publish window no", "ada publish roof yes")
	k.o.Rules.Set(nil, false) // the role guest is gone, with its denials
	k.may("ada publish roof no")
}

func TestImportFormats(t *testing.T) {
	const hash = "$6$c2FsdHNhbHRzYWx0$" + "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=="
	var want string
	for _, text := range []string{
		"user,kind,hash,disabled,attribute.site\nlamp,tasmota,HASH,no,oslo\nplug,other,HASH,yes,\n",
		"\ufeffUser Name;Kind;Hash;Disabled;Attribute.site;\r\n\"lamp\"; Tasmota ;HASH;FALSE;oslo;\r\n;;;;;\r\nplug;other;HASH;TRUE\r\n",
		"# Exported, \"today\"\n\n#\nuser;kind;hash;disabled;attribute.site;Remarks\nlamp;tasmota;HASH;;oslo;new\nplug;other;HASH;1;",
		"sep=;\nname;kind;hash;disabled;attribute.site\nlamp;tasmota;HASH;;oslo\nplug;other;HASH;1;",
		"USER\tKIND\tHASH\tDISABLED\tATTRIBUTE.site\nlamp\ttasmota\tHASH\t0\toslo\nplug\tother\tHASH\tx\t\n",
	} {
		k := open(t, "")
		for round, added := range []int{2, 0} {
			r, err := k.Import(t.Context(), Actor{}, []byte(withHash(text, hash)), ImportOptions{})
			if err != nil || r.Added != added || r.Changed != 0 {
				t.Fatalf("%q, round %d: %+v, %v", text, round, r, err)
			}
		}
		if want = cmp.Or(want, k.export()); k.export() != want {
			t.Errorf("%q gives\n%s\nwant\n%s", text, k.export(), want)
		}
	}

	k := open(t, "")
	k.must(k.user("gone", "esphome", Fields{}))
	if r, err := k.Import(t.Context(), Actor{}, []byte(want), ImportOptions{Prune: true}); err != nil || r.Removed != 2 ||
		k.export() != want {
		t.Errorf("an export gives %+v, %v:\n%s", r, err, k.export())
	}
	r, err := k.Import(t.Context(), Actor{}, []byte("# comment\nlamp:"+hash+"\r\nnew:"+hash+"\n"), ImportOptions{})
	if err != nil || r.Added != 1 || r.Unchanged != 1 {
		t.Errorf("a password file gives %+v, %v", r, err)
	}
	r, err = k.Import(t.Context(), Actor{}, []byte("user,password\na,chosen\nb,\n"), ImportOptions{})
	k.must(err)
	if len(r.Passwords) != 1 || !auth.Matches(k.Table().User("b").Password, []byte(r.Passwords[0][1])) ||
		!auth.Matches(k.Table().User("a").Password, []byte("chosen")) {
		t.Errorf("got %+v, want a generated password for b only, and the chosen one for a", r)
	}
}

// withHash puts a hash into the rows of a table.
func withHash(text, hash string) string {
	at := strings.Index(text, "lamp")
	return text[:at] + strings.ReplaceAll(text[at:], "HASH", hash)
}

func TestFaultyImportChangesNothing(t *testing.T) {
	k := open(t, "")
	k.must(k.user("old", "other", Fields{}))
	before := k.export()
	for text, lines := range map[string][]int{
		"user,roles\ngood,other\n(monitor),\ngood,\nx,unknown\nfiled,": {3, 4, 5, 6},
		"user,disabled\na,perhaps\nb,no,extra":                         {2, 3},
		"user,pasword\na,b":                                            {1},
		"# a\n# b\nuser,kind\n,other\n\"":                              {4, 5},
		"lamp,secret":                                                  {1},
		"user\na\n\"b":                                                 {3},
		"a:$6$cut\nb":                                                  {1, 2},
		"{\n \"clients\": []\n}":                                       {1},
		`{"user":"a"}` + "\n" + `{"user":"b","role":"other"}`:          {2},
		`{"user":"a","disable":true}`:                                  {1},
		`{"role":"r","rules":[{"allow":"all","topics":["a"]}]}`:        {1},
		"user\n": nil,
	} {
		_, err := k.Import(t.Context(), Actor{}, []byte(text), ImportOptions{Prune: true})
		if !errors.Is(err, ErrInvalid) || k.export() != before {
			t.Fatalf("%q: %v\n%s", text, err, k.export())
		}
		for _, n := range lines {
			if !strings.Contains(err.Error(), fmt.Sprintf("file:%d:", n)) {
				t.Errorf("%q: line %d is not named in %v", text, n, err)
			}
		}
	}
}

func TestImportOfDynamicSecurityNamesTheCommand(t *testing.T) {
	k := open(t, "")
	for _, text := range []string{"{\n\t\"clients\":\t[{\n", `{"defaultACLAccess": {}, "roles": []}`} {
		_, err := k.Import(t.Context(), Actor{}, []byte(text), ImportOptions{})
		if f := fault.Of(err); len(f) != 1 || !strings.Contains(f[0].Hint, "myelin config import dynamic-security.json") {
			t.Errorf("%q: got %+v, want one fault that suggests config import", text, f)
		}
	}
}

func TestImportAgain(t *testing.T) {
	k := open(t, "")
	load := func(text string) Imported {
		r, err := k.Import(t.Context(), Actor{}, []byte("user,kind,password,disabled\n"+text), ImportOptions{Reopen: true})
		k.must(err)
		return r
	}
	load("lamp,home-assistant,,")
	k.must(k.Disable(t.Context(), Actor{}, "lamp"))
	if r := load("lamp,tasmota,,"); !k.Table().User("lamp").Disabled || r.Reopened != nil {
		t.Errorf("an empty cell enables the user: %+v", r)
	}
	k.may("lamp publish door no", "lamp publish tele/lamp/a yes")
	if r := load("lamp,,old,"); len(r.Reopened) != 1 {
		t.Errorf("another password is not reported: %+v", r)
	}
}

// TestSessionsOfAnImportedUser checks what becomes of sessions that still have the identifier from the password file.
func TestSessionsOfAnImportedUser(t *testing.T) {
	k := open(t, "")
	hash, err := auth.HashChosen([]byte("secret"))
	k.must(err)
	a, err := auth.Open(auth.Options{Methods: []string{auth.Identity}, Stored: auth.Stored{Table: k.Table()}})
	k.must(err)
	defer a.Close()
	expect := func(when string, want broker.UserState, err error) {
		t.Helper()
		k.must(err)
		if a.UserState("ada", auth.FileID(hash)) != want {
			t.Errorf("%s: the state is not %v", when, want)
		}
	}
	_, err = k.Import(t.Context(), Actor{}, []byte("ada:"+hash), ImportOptions{})
	expect("imported", broker.UserExists, err)
	_, err = k.NewPassword(t.Context(), Actor{}, "ada", "", true)
	expect("disabled, with another password", broker.UserDisabled, cmp.Or(err, k.Disable(t.Context(), Actor{}, "ada")))
	expect("removed", broker.UserDeleted, k.RemoveUser(t.Context(), Actor{}, "ada"))
	expect("replaced", broker.UserDeleted, k.user("ada", "other", Fields{}))
}

func TestImportFitsTheMemory(t *testing.T) {
	k := open(t, "")
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(64 << 20))
	_, err := k.Import(t.Context(), Actor{}, []byte("user\n"+strings.Repeat("a\n", 20_000)), ImportOptions{})
	if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), "at most 16384 lines") {
		t.Errorf("got %.100v", err)
	}
}

func FuzzImport(f *testing.F) {
	for _, text := range []string{"user;roles\na;b c", "sep=\"\na", "a:$6$b", `{"user":"a","attributes":{"b":"c"}}`} {
		f.Add([]byte(text))
	}
	f.Add([]byte(`[{"user_id": "a", "password_hash": "00", "salt": null, "is_superuser": true}]`))
	f.Fuzz(func(t *testing.T, text []byte) {
		parseImport(text, func(x *item) {
			if x.line < 1 {
				t.Errorf("%+v has no line", x)
			}
		})
	})
}

// TestTasmotaPinsTheKey compares with the SHA-1 of 00000007 "ssh-rsa" 00000003 010001 00000002 c0de.
func TestTasmotaPinsTheKey(t *testing.T) {
	const pin = "MqttFingerprint1 18 94 39 9B BF 8B 08 02 E8 0D AD A7 33 AD EE 1E F4 A3 BD FE"
	k, _ := FindKind("tasmota")
	key := &rsa.PublicKey{N: big.NewInt(0xc0de), E: 65537}
	l := Login{User: "lamp", Password: "p", Reach: Reach{TLSPort: 8883, PlainPort: 1883, Key: key}}
	if text := k.Settings(l).Text; !strings.Contains(text, "MqttPort 8883;") || !strings.Contains(text, pin) {
		t.Errorf("got %q, want the port 8883 and %s", text, pin)
	}
	l.Plain = true
	if text := k.Settings(l).Text; !strings.Contains(text, "MqttPort 1883;") || !strings.HasSuffix(text, "; SetOption103 0\n") {
		t.Errorf("got %q, want the port 1883, and SetOption103 0 at the end", text)
	}
}

func TestAScopeLimitsAnActor(t *testing.T) {
	k := open(t, "")
	ctx := t.Context()
	k.must(cmp.Or(k.role("boss", `[{allow: both, topics: ["#"]}]`), k.user("dev-boss", "", Fields{Roles: []string{"boss"}}),
		k.user("other", "tasmota", Fields{})))
	shop := Actor{Name: "shop", Scope: &identity.Scope{Users: []string{"dev-*"}, Grants: []string{"tasmota", "esphome"}}}
	add := func(name, kind string) error { _, err := k.AddUser(ctx, shop, name, kind, "", Fields{}); return err }
	renew := func(name string) error { _, err := k.NewPassword(ctx, shop, name, "", true); return err }
	k.must(cmp.Or(add("dev-1", "esphome"), renew("dev-1"), k.Disable(ctx, shop, "dev-1")))
	before := k.export()
	for what, err := range map[string]error{
		"another name": add("lamp", "tasmota"), "a name that exists": add("other", "tasmota"),
		"another kind":      add("dev-2", "home-assistant"),
		"another role":      k.SetUser(ctx, shop, "dev-1", 0, Fields{Roles: []string{"tasmota", "boss"}}),
		"take a role":       k.SetUser(ctx, shop, "dev-boss", 0, Fields{Roles: []string{"tasmota"}}),
		"no change":         k.SetUser(ctx, shop, "other", 0, Fields{}),
		"steal a user":      renew("dev-boss"),
		"remove another":    k.RemoveUser(ctx, shop, "other"),
		"a missing another": k.Disable(ctx, shop, "missing"),
	} {
		if !errors.Is(err, ErrForbidden) {
			t.Errorf("%s: %v", what, err)
		}
	}
	if after := k.export(); after != before {
		t.Errorf("refused changes have made\n%s", after)
	}
	k.must(k.RemoveUser(ctx, shop, "dev-1"))
}

func TestARefusalNamesTheLineOfTheFile(t *testing.T) {
	k := open(t, "roles:\n  - first\n  - guest\nusers:\n  named: [guest]\n")
	for place, err := range map[string]error{"rules.yaml:3": k.role("guest", "[]"), "rules.yaml:5": k.user("named", "other", Fields{})} {
		if !errors.Is(err, ErrConflict) || !strings.HasSuffix(err.Error(), place) {
			t.Errorf("got %v, want %s", err, place)
		}
	}
}

func TestCredentialsNameRoles(t *testing.T) {
	k := open(t, `{roles: [guest],
  rules: [{deny: both, roles: [guest], topics: [own/safe]}, {allow: both, roles: [guest], topics: [hall]}]}`)
	k.must(k.role("sensor", `[{allow: both, topics: ["own/#"]}]`))
	may := func(topic string, roles ...string) bool {
		grant, err := acl.ParseGrantWithRoles("token", nil, roles)
		k.must(err)
		grant = k.o.Rules.ParseGrant(k.o.Rules.FormatGrant(grant)) // as after a restart
		c := &broker.Client{Username: "u", Grant: grant}
		return k.o.Rules.Access(&broker.AccessRequest{Client: c, Topic: topic}, nil) == broker.Allow
	}
	if !may("own/safe", "unknown", "sensor") || !may("hall", "guest") || may("own/safe", "sensor", "guest") ||
		may("hall", "sensor") || may("own/a", "unknown") || may("own/a") {
		t.Error("named roles decide wrongly")
	}
	k.must(k.RemoveRole(t.Context(), Actor{}, "sensor"))
	if may("own/a", "sensor") || k.changed.effect&identity.Rights == 0 {
		t.Error("a removed role still allows")
	}
}
