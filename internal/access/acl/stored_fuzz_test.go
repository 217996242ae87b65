package acl

import (
	"testing"
)

// FuzzRole checks that the stored form of a role is read as the same rules.
func FuzzRole(f *testing.F) {
	f.Add("- deny: both\n  topics: [\"a/%{site}/#\"]\n- {name: n, allow: publish, topics: a/%u, qos: 1, retain: false}\n")
	f.Add(`{"rules": [{"allow": "subscribe", "topics": ["+/a", "$SYS/#"]}]}`)
	f.Fuzz(func(t *testing.T, text string) {
		rules, err := ParseRole("role", []byte(text))
		if err != nil {
			return
		}
		stored, err := FormatRole(rules)
		if err != nil {
			return // it exceeds a limit
		}
		p, err := parseGranted("role", []byte(stored), true)
		if err != nil {
			t.Fatal(err)
		}
		if again, err := FormatRole(p.Rules()); err != nil || again != stored {
			t.Errorf("%s becomes %s: %v", stored, again, err)
		}
	})
}
