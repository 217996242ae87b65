package acl

import (
	"fmt"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/core/dialect"
)

// mistypedFilters are denials in the syntax of other programs, each with a topic that it means.
var mistypedFilters = map[string]string{
	"locks/": "locks/door", "locks/>": "locks/a/b", "locks.>": "locks/door", "locks/*": "locks/a/b", "home/*/lock": "home/hall/lock",
	"home/**/lock": "home/a/b/lock", "home/lock*": "home/lock2/set", "lamp; locks/door": "locks/door", "lamp, alarm/#": "alarm/off",
	"“locks/door”": "locks/door", "c/${username}/config": "c/guest/config", "c/{site}": "c/oslo", "c/%U": "c/guest",
}

func mayPublish(p *Policy, name string) bool {
	return p.Decide(&Query{User: "guest", Client: "phone", Topic: name, Publish: true}).Allow
}

func TestAFileWithAMistypedDenialIsRefused(t *testing.T) {
	for filter, meant := range mistypedFilters {
		for name, form := range map[string]string{
			"r.yaml": "rules: [{deny: both, topics: '%s'}, {allow: both, topics: '#'}]",
			"acl":    "pattern deny %s\npattern readwrite #\n",
		} {
			if _, err := Parse(name, Auto, fmt.Appendf(nil, form, filter)); err == nil || !strings.Contains(err[0].Hint, dialect.Literal) {
				t.Errorf("%s in %s: got %v, want a refusal that shows the literal form", filter, name, err)
			}
			p := parsed(t, name, fmt.Sprintf(form, dialect.Literal+filter))
			if !mayPublish(p, meant) || (!strings.Contains(filter, "#") && mayPublish(p, filter)) {
				t.Errorf("%s in %s: the literal form does not deny just that topic", filter, name)
			}
		}
	}
	for _, users := range []string{"kid, guest", "gu*"} {
		if _, err := Parse("r.yaml", Auto, fmt.Appendf(nil, "rules: [{deny: both, topics: a, users: '%s'}]", users)); err == nil {
			t.Errorf("the users %q are accepted", users)
		}
	}
	parsed(t, "r.yaml", "rules: [{deny: both, topics: [homie/+/$state, 'c/%u/#', /a, a%20b], users: ['CN=a,O=b', '$literal/a,b']}]")
}

func TestAMistypedDenialInATokenCoversWhatItCanMean(t *testing.T) {
	for filter, meant := range mistypedFilters {
		rules := fmt.Appendf(nil, `[{"deny": "both", "topics": [%q]}, {"allow": "both", "topics": ["#"]}]`, filter)
		grant, err := ParseGrant("token", rules)
		if err != nil {
			t.Fatal(err)
		}
		if mayPublish(grant, meant) || mayPublish(grant, "garden/pump") != (filter != "locks.>") {
			t.Errorf("%s: want %s to be denied, and other branches to stay open", filter, meant)
		}
	}
}
