package monitor

import (
	"slices"
	"testing"
)

func TestDefaultRule(t *testing.T) {
	const (
		probes    = "probes: [{name: a, target: 'mqtt://localhost'}, {name: b, target: 'mqtt://localhost', labels: {site: x}}]\n"
		notify    = "notify: [{name: ops, webhook: {url: 'http://localhost'}}]\n"
		objective = "objectives: [{name: slo, probes: [b], goal: 99}]\n"
	)
	for _, x := range []struct {
		text           string
		rules, covered []string // the probes of the default rule; nil means all
	}{
		{notify + objective, []string{"slo", "down"}, nil},
		{objective, []string{"slo", "down"}, nil}, // it has the stored receiver
		{notify + "objectives: [{name: down, probes: [b], goal: 99}]", []string{"down", "stored down"}, nil},
		{notify + objective + "alerts: [{name: slow, when: 'last(\"connect\") > 1s'}]", []string{"slow", "slo", "down"}, nil},
		{notify + "alerts: [{name: down, when: 'false'}]", []string{"down"}, nil},
		{notify + "alerts: [{name: bad, labels: {site: x}, when: '!ok'}]", []string{"bad", "down"}, []string{"a"}},
		{notify + "alerts: [{name: bad, when: 'availability(1h) < 99'}]", []string{"bad"}, nil},
	} {
		c, err := Read("m.yaml", []byte(probes+x.text), Options{})
		if err != nil {
			t.Fatal(err)
		}
		all, _ := c.withStored(Stored{Receivers: []Receiver{{Name: "phone", Kind: "ntfy", URL: "http://localhost/a"}}}, Broker{}, nil)
		if got := all.plan.RuleNames(); !slices.Equal(got, x.rules) {
			t.Errorf("%s\nhas the rules %q with a stored receiver, want %q", x.text, got, x.rules)
		}
		if got := c.plan.RuleNames(); len(c.plan.Notifiers) > 0 && !slices.Equal(got, x.rules) {
			t.Errorf("%s\nhas the rules %q, want %q", x.text, got, x.rules)
		}
		if got := all.defaultRule.Probes; !slices.Equal(got, x.covered) {
			t.Errorf("%s\nhas a default rule for %q, want %q", x.text, got, x.covered)
		}
	}
}
