package acl

import (
	"testing"

	"github.com/myelin-mqtt/myelin/broker"
)

func TestOnlyMosquittosRulesJudgeAnImportedSession(t *testing.T) {
	f := func(format, text string, wantOther broker.Decision) {
		t.Helper()
		p, faults := Parse("rules", format, []byte(text))
		c := &broker.Client{Username: "ada", Listener: "mosquitto:1883"}
		for name, want := range map[string]broker.Decision{"own": broker.Allow, "other": wantOther} {
			got := NewAuthorizer(p).Access(&broker.AccessRequest{Client: c, Action: broker.Receive, Topic: name}, nil)
			if got != want || len(faults) > 0 {
				t.Errorf("%s with %s: got %d and %v, want %d", name, text, got, faults, want)
			}
		}
	}
	f(Mosquitto, "user ada\ntopic own", broker.Deny)
	f(YAML, `rules: [{allow: both, topics: own, when: 'listener == "mosquitto:1883"'}]`, broker.Deny)
	f(YAML, `rules: [{allow: both, topics: own, when: 'listener == "mosquitto:18830"'}]`, broker.Allow)
	f(YAML, `rules: [{allow: both, topics: own, when: tls}]`, broker.Allow)
}
