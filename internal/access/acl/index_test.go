package acl

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/myelin-mqtt/myelin/internal/core/dialect"
	"github.com/myelin-mqtt/myelin/packet"
)

// decideInOrder is the model of Decide: it looks at every rule.
func decideInOrder(p *Policy, q *Query) Decision {
	d := Decision{Rule: "no rule"}
	w := placeholderValues{client: q.Client, user: q.User}
	f := newFacts()
	f.set(q)
	for _, r := range p.rules {
		mine := r.everybody() || (r.Anonymous && q.User == "") || slices.Contains(r.Users, q.User)
		for _, role := range p.rolesOf(q.User).roles {
			mine = mine || slices.Contains(r.Roles, role)
		}
		if !mine || (q.Publish && !r.Publish) || (!q.Publish && !r.Subscribe) || r.topic(q, &w) != match {
			continue
		}
		if r.when != nil {
			d.Once = d.Once || r.when.once
			if !r.when.holds(f, r.Allow) {
				continue
			}
		}
		d.Allow = r.Allow
		d.Matched = true
		d.QoS = min(q.QoS, r.QoS)
		d.Rule = r.label
		break
	}
	return d
}

// topics draws topic names or filters of few words, so that many of them match.
func topics(t *rapid.T, words ...string) string {
	levels := rapid.SliceOfN(rapid.SampledFrom(append(words, "a", "a", "b", "", "$SYS")), 1, 10).Draw(t, "levels")
	if s := strings.Join(levels, "/"); s != "" {
		return s
	}
	return "a"
}

func filters(t *rapid.T, words ...string) string {
	f := topics(t, append(words, "+")...)
	switch rapid.IntRange(0, 5).Draw(t, "end") {
	case 0, 1:
		return f + "/#"
	case 2:
		return "#"
	}
	return f
}

// policies draws a file of rules.
func policies(t *rapid.T) string {
	var b strings.Builder
	b.WriteString("roles: [r, s, t]\nusers: {ada: [r, s], bob: t, eve: [s, r]}\nrules:\n")
	one := func(label string, list ...string) string { return rapid.SampledFrom(list).Draw(t, label) }
	for range rapid.IntRange(1, 40).Draw(t, "rules") {
		verb := one("verb", "allow", "deny")
		fmt.Fprintf(&b, "  - %s: %s\n", verb, one("action", "publish", "subscribe", "both", "both"))
		b.WriteString(one("for", "", "", "", "    users: [ada]\n", "    users: [bob, carl]\n    roles: t\n", "    roles: [r, t]\n",
			"    anonymous: true\n", "    anonymous: true\n    users: eve\n"))
		b.WriteString("    topics:\n")
		for range rapid.IntRange(1, 3).Draw(t, "topics") {
			filter := filters(t, "%u", "%c", "x-%u")
			if verb == "deny" {
				filter = dialect.Literal + filter // it may end with a slash
			}
			fmt.Fprintf(&b, "      - %q\n", filter)
		}
		if verb == "allow" {
			b.WriteString(one("qos", "", "    qos: 1\n"))
		}
		b.WriteString(one("when", "", "", "", "    when: retain\n", "    when: client == 'a'\n",
			"    when: time < '12:00' && topic startsWith 'a'\n",
			"    when: user in ['ada', 'a'] || qos > 0\n",
			"    when: int(user) > 0\n", "    when: \"any(split(topic, '/'), # == 'b')\"\n"))
	}
	return b.String()
}

// TestIndexKeepsTheOrder compares decisions with those of all rules in their order.
func TestIndexKeepsTheOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := policies(t)
		p, faults := Parse("p.yaml", YAML, []byte(text))
		if len(faults) > 0 {
			t.Fatalf("got faults %v, want none for:\n%s", faults, text)
		}
		for range 20 {
			q := &Query{
				User:    rapid.SampledFrom([]string{"", "ada", "bob", "carl", "eve", "a", "+", "a/b", "$SYS", "7"}).Draw(t, "user"),
				Client:  rapid.SampledFrom([]string{"a", "b", "#", "a/a"}).Draw(t, "client"),
				Publish: rapid.Bool().Draw(t, "publish"), Retain: rapid.Bool().Draw(t, "retain"),
				Time: time.Date(2024, 1, 1, rapid.IntRange(11, 12).Draw(t, "hour"), 0, 0, 0, time.UTC),
			}
			q.QoS = packet.QoS(rapid.IntRange(0, 2).Draw(t, "qos"))
			if q.Publish {
				q.Topic = topics(t)
			} else {
				q.Topic = rapid.SampledFrom([]string{"", "$share/group/"}).Draw(t, "share") + filters(t)
			}
			if err := q.CheckTopic(); err != nil {
				t.Fatalf("%q: %v", q.Topic, err)
			}
			got := p.Decide(q)
			want := decideInOrder(p, q)
			got.Work = 0
			if got != want {
				t.Fatalf("%s\n%+v\n got %+v\nwant %+v", text, q, got, want)
			}
			if d, steps := p.Explain(q); d.Matched && !strings.Contains(p.rules[len(steps)].label, d.Rule) {
				t.Fatalf("%s\n%+v: explained by %d steps, decided by %s", text, q, len(steps), d.Rule)
			}
		}
	})
}

// TestWorkIsBounded checks that a condition cannot loop for long, and does not evaluate very long names.
func TestWorkIsBounded(t *testing.T) {
	list := "[" + strings.TrimSuffix(strings.Repeat("1,", 60), ",") + "]"
	forever := "true"
	for range 6 {
		forever = "all(" + list + ", " + forever + ")"
	}
	long := strings.Repeat("a", maxName+1)
	p := parsed(t, "p.yaml", fmt.Sprintf(`rules:
  - {deny: both, topics: loop, when: %q}
  - {deny: both, topics: '+', when: "topic matches '^b+$'"}
  - {allow: both, topics: '#'}`, forever))
	for topic, rule := range map[string]string{"loop": "p.yaml:2", long: "p.yaml:3", "aa": "p.yaml:4", "bb": "p.yaml:3"} {
		if d := p.Decide(&Query{Client: "c", Topic: topic, Publish: true}); d.Rule != rule {
			t.Errorf("topic %.10s: got %+v, want rule %s", topic, d, rule)
		}
	}
}

// TestComputedPatterns checks that a client cannot make a regular expression expensive through its name.
func TestComputedPatterns(t *testing.T) {
	p := parsed(t, "p.yaml", `rules:
  - {deny: both, topics: '#', when: "not (topic matches '^dev/' + client + '/[0-9]{2}$')"}
  - {allow: both, topics: '#'}`)
	long := strings.Repeat("(a{100}|b{100})?", 250)
	for client, allow := range map[string]bool{"c": true, "d": false, ".": true, "(": false, long: false, "((c{9}){9}){9}": false} {
		if d := p.Decide(&Query{Client: client, Topic: "dev/c/42", Publish: true}); d.Allow != allow {
			t.Errorf("client %.20s: got %+v, want Allow = %t", client, d, allow)
		}
	}
}

// BenchmarkRules decides on new topics with many rules: each has a topic of its own, or all match and have a condition.
func BenchmarkRules(b *testing.B) {
	for _, n := range []int{10, 1000, 10_000} {
		for _, kind := range []struct{ name, rule string }{
			{"own", "{allow: publish, topics: site/%d/+/#}"},
			{"own_when", "{allow: publish, topics: site/%d/+/#, when: \"client == 'x' || tls\"}"},
			{"all_when", "{allow: publish, topics: site/+/#, when: \"client == 'x%d' || tls\"}"},
		} {
			var text strings.Builder
			text.WriteString("rules:\n")
			for i := range n {
				fmt.Fprintf(&text, "  - "+kind.rule+"\n", i)
			}
			p := parsed(b, "p.yaml", text.String())
			for _, at := range []struct {
				name string
				rule int
			}{{"first", 0}, {"last", n - 1}, {"never", n}} {
				b.Run(fmt.Sprintf("%d/%s/%s", n, kind.name, at.name), func(b *testing.B) {
					topics := make([]string, 1000)
					for i := range topics {
						topics[i] = fmt.Sprintf("site/%d/%d", at.rule, i)
					}
					q := &Query{User: "u", Client: fmt.Sprintf("x%d", at.rule), Publish: true, Address: "127.0.0.1:99"}
					b.ReportAllocs()
					for i := 0; b.Loop(); i++ {
						q.Topic = topics[i%len(topics)]
						p.Decide(q)
					}
				})
			}
		}
	}
}
