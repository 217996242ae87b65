package dynsec

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/topic"
)

const password = `"encoded_password": "$7$101$dHdlbHZlIGJ5dGVz$c2l4dGVlbiBieXRlcy4uLg=="`

// file returns one in which ada has these roles. A role is a list of rules, each "allow|deny TYPE FILTER".
func file(defaults string, roles ...string) string {
	var held, all []string
	for i, r := range roles {
		var rules []string
		r, exact := strings.CutPrefix(r, "exact: ")
		for x := range strings.SplitSeq(r, ", ") {
			w := strings.Fields(x)
			kind := map[string]string{"send": send, "receive": receive, "literal": literal, "pattern": pattern}[w[1]]
			rules = append(rules, fmt.Sprintf(`{"acltype": %q, "topic": %q, "allow": %t}`, kind, w[2], w[0] == "allow"))
		}
		held = append(held, fmt.Sprintf(`{"rolename": "r %d"}`, i))
		all = append(all, fmt.Sprintf(`{"rolename": "r %d", "allowwildcardsubs": %t, "acls": [%s]}`, i, !exact, strings.Join(rules, ",\n")))
	}
	return fmt.Sprintf("{\"defaultACLAccess\": {%s},\n\"clients\": [{\"username\": \"ada\", %s, \"roles\": [%s]}],\n\"roles\": [%s]}\n",
		defaults, password, strings.Join(held, ","), strings.Join(all, ",\n"))
}

// directory has the users and roles of a result.
type directory struct {
	users map[string]*identity.User
	roles map[string]*identity.Role
}

func (d directory) User(name string) *identity.User { return d.users[name] }
func (d directory) Role(name string) *identity.Role { return d.roles[name] }

// load fails the test unless the broker can store a result.
func load(t *testing.T, r Result) directory {
	t.Helper()
	d := directory{map[string]*identity.User{}, map[string]*identity.Role{}}
	for text := range bytes.Lines(r.Users) {
		var l line
		err := json.Unmarshal(text, &l)
		if err == nil && l.Role == "" {
			u := &identity.User{Name: l.User, Profile: &identity.Profile{Roles: l.Roles, Disabled: l.Disabled}}
			d.users[l.User], err = u, u.Check()
		} else if err == nil {
			_, err = acl.ParseRole("", l.Rules)
		}
		if err != nil || (l.Role != "" && (d.roles[l.Role] != nil || identity.CheckName("a role", l.Role) != nil)) ||
			slices.ContainsFunc(l.Roles, func(name string) bool { return d.roles[name] == nil }) {
			t.Fatalf("%v: %s", err, text)
		}
		d.roles[l.Role] = &identity.Role{Name: l.Role, Rules: string(l.Rules)}
	}
	if r.Anonymous != nil {
		if _, faults := acl.Parse("a.yaml", acl.YAML, r.Anonymous); faults != nil {
			t.Fatalf("got faults %v, want none for:\n%s", faults, r.Anonymous)
		}
	}
	return d
}

// TestAccess has what the comparison with Mosquitto 2.0 in test/interop does not reach.
func TestAccess(t *testing.T) {
	const receives = `"publishClientReceive": true`
	var many []string
	for i := range 400 {
		many = append(many, fmt.Sprintf("deny pattern n/%d/x, allow pattern n/%[1]d/#", i))
	}
	for _, x := range []struct{ version, text, gets, not, note string }{
		{V21, file(receives, "allow pattern a/%u/#, allow pattern %c"), "a/ada/x id", "a/bob/x", ""},
		{V21, file(receives, "allow pattern a/x%u, allow literal b/%u"), "", "a/xada b/ada", "ordinary text"},
		{V21, file(receives, "deny receive a/%{site}, allow pattern #"), "b", "a/%{site} $SYS/a", `denies "a/+"`},
		{V20, file(receives, "allow pattern a/%u, allow pattern +/b"), "$SYS/b", "a/ada", "ordinary text"},
		{"", file(receives, "allow pattern #"), "a", "$SYS/a", "does not reach $SYS"},
		{"", file(receives, "deny pattern #", "allow pattern $SYS/#"), "", "$SYS/a", ""},
		{V21, file("", "allow receive %u/#, deny pattern +/secret, allow pattern #"), "ada/a", "ada/secret bob/a", "another filter"},
		{V21, file("", "allow receive %u/#, allow pattern bob/#"), "", "bob/a ada/a", "depends on the client's name"},
		{V21, file(receives, "allow pattern a/#", "exact: allow pattern b, allow pattern c/#", "allow literal d/#"),
			"a/a b", "c/c d/d", "allowwildcardsubs"},
		{V21, file(receives, "deny pattern $share/g/a/#, allow pattern $share/g/b, allow pattern a/#"), "", "a/a b", "$share/GROUP/"},
		{V20, file(receives, "deny pattern /#", "allow literal #, allow pattern a"), "a", "b", "denial of /#"},
		{V21, file(receives+`, "subscribe": true`, "allow pattern $CONTROL/#"), "a $SYS/a", "$CONTROL/a", "begin with $"},
		{"", file(receives, "allow pattern a, deny pattern a, deny pattern b, allow pattern b, allow pattern a"), "a", "b", ""},
		{"", strings.Replace(file(receives, "allow pattern a, deny pattern a"), "false}", `false, "priority": 1}`, 1),
			"", "a", "reads only the rule in line 3"},
		{V21, file(receives, strings.Join(many, ", ")), "n/0/a n/399/a", "n/399/x", "another filter"},
	} {
		r, err := Convert("f", []byte(x.text), x.version)
		if err != nil {
			t.Fatalf("%.400s: %v", x.text, err)
		}
		a := acl.NewAuthorizer(nil).With(load(t, r))
		for _, name := range strings.Fields(x.gets + " " + x.not) {
			d, _ := a.Explain(&acl.Query{User: "ada", Client: "id", Topic: name, Receive: true}, nil)
			if d.Allow != slices.Contains(strings.Fields(x.gets), name) {
				t.Errorf("%.600s: ada gets %s: %t\n%.600s", x.text, name, d.Allow, r.Users)
			}
		}
		notes := fmt.Sprint(slices.DeleteFunc(r.Notes, func(n Note) bool { return !strings.HasPrefix(n.Do, "narrower") }))
		if !strings.Contains(notes, x.note) || (x.note == "" && notes != "[]") {
			t.Errorf("%.600s: the notes are %.600s", x.text, notes)
		}
	}
}

func TestClients(t *testing.T) {
	r, err := Convert("f", []byte(`{"clients": [{"username": "mute"}, {"username": "two\nlines", `+password+`},
		{"username": "a4:cf 12", `+password+`},
		{"username": "unbound", "clientid": "", `+password+`}, {"USERNAME": "ada", "clientid": null, `+password+`}]}`), "")
	if err != nil {
		t.Fatal(err)
	}
	users := load(t, r).users
	if len(users) != 4 || users["a4:cf 12"] == nil || !users["mute"].Disabled || !users["unbound"].Disabled || users["ada"].Disabled ||
		!strings.Contains(fmt.Sprint(r.Notes), `client "two\nlines" narrower: it is left out`) {
		t.Errorf("want 4 users, with mute and unbound disabled, and a note about the invalid name; got:\n%s%v", r.Users, r.Notes)
	}
}

func TestFaultsNameTheirLines(t *testing.T) {
	client := func(fields string) string { return "{\"clients\": [\n{\"username\": \"a\", " + fields + "}]}" }
	for text, want := range map[string]string{
		"{}":                                 "f:1: the `clients` list is missing",
		"{\n\"clients\": [":                  "f:2: unexpected end of file",
		"{\n\"clients\": []\n\"roles\": []}": "f:3: this is not valid JSON",
		"{}\n\n{}":                           "f:3: unexpected text after",
		"{\n\"a\": \"\xfc\"}":                "f:2: it is not UTF-8",
		`{"a":` + strings.Repeat("[", 100):   "f:1: a file has at most",
		client(`"disabled": "true"`):         "f:2: disabled must be true or false",
		client(`"Disabled": true, "disabled": false`):                    `f:2: the key "disabled" appears twice`,
		client(`"roles": "x"`):                                           "f:2: roles must be a list",
		client("\"x\": 1},\n{\"username\": \"a\""):                       `f:3: "a" is also in line 2`,
		client(`"encoded_password": "hunter2"`):                          "f:2: encoded_password is not",
		client(`"password": "hunter2", "salt": "abcd", "iterations": 1`): "f:2: the password: ",
		file("", "allow send a/#/b"):                                     `f:3: topic "a/#/b"`,
		file("", "deny other a"):                                         `f:3: acltype ""`,
		file("", "deny send %c"):                                         "f:3: %c is a placeholder in Mosquitto 2.1",
	} {
		r, err := Convert("f", []byte(text), "")
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") || r.Users != nil {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
}

// TestCommon tries all pairs of short filters.
func TestCommon(t *testing.T) {
	filters := []string{"#"}
	names := []string(nil)
	level := []string{"a", "$b", "+", ""}
	for deep := level; len(deep) < 100; {
		var next []string
		for _, f := range deep {
			filters = append(filters, f+"/#")
			if f != "" {
				filters = append(filters, f)
				names = append(names, strings.ReplaceAll(f, "+", "c"))
			}
			for _, l := range level {
				next = append(next, f+"/"+l)
			}
		}
		deep = next
	}
	for _, a := range filters {
		for _, b := range filters {
			both, _ := common(a, b)
			for _, name := range names {
				if (both != "" && topic.Match(both, name)) != (topic.Match(a, name) && topic.Match(b, name)) {
					t.Fatalf("%q and %q have %q in common, which is wrong for %q", a, b, both, name)
				}
			}
		}
	}
}

// FuzzConvert checks that a file has either faults with lines, or a result that the broker can store.
func FuzzConvert(f *testing.F) {
	f.Add(file(`"subscribe": true`, "allow receive %u/#, deny pattern +/a, allow send $SYS/#", "exact: deny literal $share/g/#"), true)
	f.Add(`{"anonymousGroup":"g","clients":[{"username":"a"}],"groups":[{"groupname":"g","clients":[{"username":"a","priority":1}],`+
		`"roles":[{"rolename":"r"}]}],"roles":[{"rolename":"r","acls":[{"acltype":"publishClientSend","topic":"a","allow":true}]}]}`, false)
	f.Fuzz(func(t *testing.T, text string, later bool) {
		r, err := Convert("f", []byte(text), map[bool]string{false: V20, true: V21}[later])
		if slices.ContainsFunc(fault.Of(err), func(f fault.Fault) bool { return f.Line < 1 }) {
			t.Errorf("a fault has no line: %v", err)
		}
		load(t, r)
	})
}
