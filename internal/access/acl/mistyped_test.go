package acl

import (
	"strings"
	"testing"
)

func TestAMistypedDenialDeniesWhatItMeans(t *testing.T) {
	// With these rules, the policy is long enough for its index.
	filler := strings.Repeat("  - {deny: both, topics: other}\n", fewRules)
	for _, x := range []struct{ denial, denied, allowed string }{
		{"topics: locks/*", "locks/door locks/a/b locks/*", "locks locksmith"},
		{"topics: home/*/lock", "home/hall/lock", "home/hall/lamp home/a/b/lock"},
		{"topics: home/**/lock", "home/a/b/lock", "garden/lock"},
		{"topics: home/lock*", "home/lock home/lock2/set", "home/lamp"},
		{"topics: 'home/*-l*k/set'", "home/door-lock/set", "home/door-lamp/set home/lock/set"},
		{"topics: locks/door, alarm/#", "locks/door alarm/off", "locks/gate"},
		{"topics: “locks/door”", "locks/door", "locks"},
		{"topics: c/${username}/config", "c/guest/config", "c/ada/config"},
		{"topics: c/{clientid}/config", "c/phone/config", "c/lamp/config"},
		{"topics: c/{site}", "c/oslo", "c/oslo/lamp"},
		{"topics: c/%u-*", "c/guest-1", "c/ada-1"},
		{"topics: locks/#\n    users: kid, guest", "locks/door", "lamp"},
		{"topics: locks/#\n    users: gu*", "locks/door", "lamp"},
		{"topics: locks/#\n    users: kid, ada*", "", "locks/door"},
		{"topics: locks/#\n    users: CN=a,guest", "", "locks/door"},
	} {
		p := parsed(t, "r.yaml", "rules:\n"+filler+"  - deny: both\n    "+x.denial+"\n  - {allow: both, topics: '#'}\n")
		for want, topics := range map[bool]string{false: x.denied, true: x.allowed} {
			for name := range strings.FieldsSeq(topics) {
				for _, publish := range []bool{true, false} {
					if got := p.Decide(&Query{User: "guest", Client: "phone", Topic: name, Publish: publish}); got.Allow != want {
						t.Errorf("%s: %s, publish %t: got %+v, want Allow to be %t", x.denial, name, publish, got, want)
					}
				}
			}
		}
	}
}

func TestEverySourceOfRulesDeniesWhatIsMeant(t *testing.T) {
	grant, err := ParseGrant("token", []byte(`[{"deny": "both", "topics": ["locks/*"]}, {"allow": "both", "topics": ["#"]}]`))
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range []*Policy{grant, parsed(t, "acl", "topic deny locks/*\ntopic #\n")} {
		if got := p.Decide(&Query{Publish: true, Topic: "locks/door"}); got.Allow {
			t.Errorf("%s: got %+v, want a denial", p.Name, got)
		}
	}
	if got := parsed(t, "acl", "topic locks/*\n").Decide(&Query{Publish: true, Topic: "locks/door"}); got.Allow {
		t.Errorf("a mistyped allow rule: got %+v, want a denial", got)
	}
}
