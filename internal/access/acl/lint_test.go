package acl

import (
	"strings"
	"testing"
)

func TestLint(t *testing.T) {
	const all, secret = "{allow: both, topics: '#'}", "{deny: both, topics: secret/#}"
	onlyAda := func(user string) bool { return user == "ada" || user == "a,b" }
	for _, x := range []struct {
		rules  string
		exists func(string) bool
		want   string // "": no doubt
	}{
		{secret + ", " + all, nil, ""},
		{"{allow: both, topics: 'secret/*'}", nil, ""},
		{"{deny: both, topics: a, users: ['CN=a,O=b', eve]}", nil, ""},
		{"{deny: both, topics: a, users: [ada, '$literal/a,b']}", onlyAda, ""},
		{"{deny: both, topics: a, users: [ada, eve]}", onlyAda, `"eve", who is not in the password file`},
		{"{deny: both, topics: a, roles: [kid, guest]}", nil, `the role "guest", which no user has`},
		{all + ", " + secret, nil, "never applies to publishing, because line 3"},
		{"{allow: subscribe, topics: '#'}, " + secret, nil, "never applies to subscribing"},
		{"{allow: subscribe, topics: '#'}, {deny: publish, topics: a}", nil, ""},
		{"{allow: publish, topics: '#', retain: false}, " + secret, nil, ""},
		{"{allow: both, topics: '#', users: ada}, {allow: both, topics: '#', when: tls}, " + secret, nil, ""},
		{"{allow: both, topics: home/#}, {deny: both, topics: home/safe}", nil, `line 3 allows "home/safe"`},
		{"{allow: both, topics: home/+}, {deny: both, topics: home/#}", nil, ""},
		{"{allow: both, topics: home/lamp}, {deny: both, topics: home/+}", nil, ""},
		{"{allow: both, topics: '#', users: ada}, {deny: both, topics: a, users: ada}", nil, "never applies"},
		{"{allow: both, topics: '#', users: ada}, {deny: both, topics: a, users: eve}", nil, ""},
		{all + ", {deny: both, topics: $SYS/#}", nil, ""},
	} {
		p, faults := Parse("r.yaml", Auto, []byte("roles: [kid, guest]\nusers: {ada: [kid]}\nrules: ["+x.rules+"]"))
		if len(faults) > 0 {
			t.Fatalf("%s: got faults %v, want none", x.rules, faults)
		}
		if got := p.Lint(x.exists); len(got) != min(len(x.want), 1) || !strings.Contains(got.Error(), x.want) {
			t.Errorf("%s: got %q, want %q", x.rules, got.Error(), x.want)
		}
	}
}

func TestAPatternBelowAUserIsReported(t *testing.T) {
	for text, want := range map[string]int{
		"user ada\npattern readwrite #\n": 1, "pattern read open\nuser ada\n": 0, "user ada\npattern write home/%u\n": 0,
	} {
		if got := parsed(t, "acl", text).Lint(nil); len(got) != want {
			t.Errorf("%q: got %q, want %d warnings", text, got, want)
		}
	}
}
