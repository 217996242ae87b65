package acl

import (
	"slices"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/broker"
)

func granting(t testing.TB, text string) *Policy {
	t.Helper()
	p, err := ParseGrant("token", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestAGrantCanBeStored(t *testing.T) {
	var a broker.GrantKeeper = NewAuthorizer(nil)
	stored := a.FormatGrant(granting(t, `[{"allow": "subscribe", "topics": ["own/%c"]}]`))
	who := &broker.Client{ID: "c", Grant: a.ParseGrant(stored)}
	for name, want := range map[string]broker.Decision{"own/c": broker.Allow, "own/d": broker.Deny} {
		if got := a.Access(&broker.AccessRequest{Client: who, Action: broker.Receive, Topic: name}, nil); got != want {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}

// TestGrants checks that a denial by either the grant or the policy wins. Otherwise one of them must allow the access.
func TestGrants(t *testing.T) {
	p := parsed(t, "p.yaml", `
rules:
  - {deny: both, topics: secret/#}
  - {allow: subscribe, topics: [public/#, both/#], qos: 0}
`)
	g := granting(t, `[{"name":"not","deny":"both","topics":["public/no"]},{"allow":"both","topics":["own/%c",`+
		`"secret/#","both/#"],"qos":1,"retain":false}]`)
	for _, x := range []struct {
		policy, grant *Policy
		action        broker.Action
		topic         string
		allow         bool
		rule          string
	}{
		{nil, nil, broker.Publish, "any", true, "no rules"},
		{nil, g, broker.Publish, "any", false, "no rule"},
		{nil, g, broker.Publish, "own/c", true, "token:2"},
		{p, nil, broker.Publish, "own/c", false, "no rule"},
		{p, g, broker.Publish, "own/c", true, "token:2"},
		{p, g, broker.Publish, "own/d", false, "no rule"},
		{p, g, broker.Publish, "secret/a", false, "p.yaml:3"},
		{p, g, broker.Subscribe, "public/a", true, "p.yaml:4"},
		{p, g, broker.Subscribe, "public/no", false, "not (token:1)"},
		{p, g, broker.Subscribe, "both/a", true, "token:2"}, // at the higher quality of service
	} {
		a := NewAuthorizer(x.policy)
		q := &broker.AccessRequest{Client: &broker.Client{ID: "c"}, Action: x.action, Topic: x.topic, QoS: 1}
		if x.grant != nil {
			q.Client.Grant = x.grant
		}
		got := a.Access(q, nil) == broker.Allow
		if got != x.allow || q.Rule != x.rule {
			t.Errorf("%+v: allowed = %v by %s, want %v by %s", x, got, q.Rule, x.allow, x.rule)
		}
		d, before := a.Explain(&Query{Client: "c", Publish: x.action == broker.Publish, Topic: x.topic, QoS: 1}, q.Client.Grant)
		if d.Allow != x.allow || d.Rule != x.rule || slices.ContainsFunc(before, func(s Step) bool { return s.Rule == d.Rule }) {
			t.Errorf("%+v: explained as %v by %s, after %v", x, d.Allow, d.Rule, before)
		}
		n := map[string]uint64{}
		for _, c := range a.Counts() {
			n[c.Result] += c.N
		}
		if n["allowed"]+n["denied"]+n["no_rule"] != 1 || (n["allowed"] == 1) != x.allow || (n["no_rule"] == 1) != (x.rule == "no rule") {
			t.Errorf("%+v: got counts %v, want one decision with the result of this case", x, n)
		}
	}
}

func TestFaultsOfGrants(t *testing.T) {
	for text, want := range map[string]string{
		`null`: "expected a list of at most 1000 rules",
		`{}`:   "expected a list of rules",
		`[{}]`: "rule 1: it needs either allow or deny",
		`[{"allow":"both","deny":"both","topics":["a"]}]`: "rule 1: it needs either allow or deny",
		`[{"allow":"all","topics":["a"]}]`:                `rule 1: "all" is not publish, subscribe or both`,
		`[{"allow":"both"}]`:                              "rule 1: it has no topics",
		`[{"allow":"both","topics":["a/#/b"]}]`:           `rule 1: topic filter "a/#/b"`,
		`[{"deny":"both","topics":["a"],"qos":1}]`:        "rule 1: qos and retain",
		`[{"allow":"both","topics":["a"],"users":["x"]}]`: "unknown field",
		`[{"allow":"both","topics":["a"],"qos":3}]`:       "rule 1: qos must be",
		`[] []`: "unexpected text after",
		"[" + strings.Repeat(`{"allow":"both","topics":["a"]},`, 1000) + `{"allow":"both","topics":["a"]}]`: "at most 1000",
	} {
		if p, err := ParseGrant("token", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v %v, want %s", text, p, err, want)
		}
	}
}

func FuzzGrant(f *testing.F) {
	f.Add(`[{"name":"x","allow":"both","topics":["a/%c","+/%u/#"],"qos":1,"retain":false},{"deny":"publish","topics":["b"]}]`)
	f.Fuzz(func(t *testing.T, text string) {
		p, err := ParseGrant("token", []byte(text))
		if (p == nil) == (err == nil) {
			t.Fatal("a policy, or an error")
		}
		if p != nil {
			(&state{policy: p}).decide(p, &Query{User: "a", Client: "c", Topic: "a/#"})
		}
	})
}
