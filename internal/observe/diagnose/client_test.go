package diagnose

import (
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/core/recent"
)

func TestQuestionWithoutTopic(t *testing.T) {
	t.Parallel()
	now := time.Now()
	refused := func(id, user string, kind cause.Kind) []recent.Ending {
		failure := broker.Failure{At: now, ClientID: id, Username: user, Address: "192.0.2.1:5", Refused: true}
		return []recent.Ending{{Failure: failure, Cause: cause.Cause{Kind: kind}}}
	}
	denied := judge.Finding{Trouble: judge.IsRejected, Drop: broker.DropDenied, Count: 2, Topic: "a"}
	for _, c := range []struct {
		facts     Facts
		connected bool
		want      string
	}{
		{Facts{}, true, "the client is connected"},
		{Facts{Failures: refused("x", "Lamp", cause.BadLogin)}, false, `as user "Lamp": wrong user name or password`},
		{Facts{Failures: refused("", "", cause.NotTLS)}, false, "may be from other devices: from 192.0.2.1"},
		{Facts{Failures: refused("lamp", "other", cause.IdentifierInUse)}, true, "a second device cannot connect from 192.0.2.1"},
		{Facts{Findings: []judge.Finding{denied}}, true, `denied: 2 messages; the last topic was "a"`},
		{Facts{Findings: []judge.Finding{{Trouble: judge.CannotSubscribe, Topic: "a/#/#"}}}, true, `refused the subscription to a/#/#`},
	} {
		x := &inquiry{Question: Question{Client: "lamp"}, Facts: &c.facts, now: now, subscriber: pastOf("lamp", &c.facts)}
		x.session.Connected = c.connected
		x.explainClient()
		if !strings.Contains(x.Reasons[0].Text, c.want) {
			t.Errorf("want %q first, got\n%s", c.want, x.Text())
		}
	}
}

func TestNearestTopicHasTheLongestCommonBeginning(t *testing.T) {
	t.Parallel()
	x := &inquiry{Question: Question{Topic: "plug/online"}}
	if m, _, _ := x.nearest([]broker.Activity{{Topic: "plug/inf"}, {Topic: "plug/onl"}, {Topic: "plug/ann"}}); m.Topic != "plug/onl" {
		t.Errorf("the nearest topic is %q, want plug/onl", m.Topic)
	}
}

func TestHintsNameTheCommonCauses(t *testing.T) {
	t.Parallel()
	x := &inquiry{Facts: &Facts{}, subscriber: &clientPast{}}
	for want, hint := range map[string]string{
		"firewall":  x.noSession().Hint,
		"127.0.0.1": x.noSession().Hint,
		"restart":   hintFor(cause.Cause{Kind: cause.TakenOver}),
		"sleeps":    hintFor(cause.Cause{Kind: cause.KeepAlive}),
	} {
		if !strings.Contains(hint, want) {
			t.Errorf("got %q, want %q in it", hint, want)
		}
	}
}

func TestOlderRetainedMessageIsNamed(t *testing.T) {
	t.Parallel()
	now := time.Now()
	x := &inquiry{subscriber: new(clientPast), retained: &broker.RetainedInfo{Topic: "a", Since: now.Add(-time.Hour)}}
	x.subs.Matching = []broker.SubscriptionInfo{{Filter: "a"}}
	for name, want := range map[string]bool{"a": true, "b": false} {
		r := x.tooEarly(broker.Activity{Topic: name, At: now.Add(-time.Second)}, 1, now)
		if strings.Contains(r.Text, "an older message") != want {
			t.Errorf("%s: got %q", name, r.Text)
		}
	}
}

func TestAddressFindsItsFailedHandshake(t *testing.T) {
	t.Parallel()
	now := time.Now()
	failure := broker.Failure{At: now, Address: "192.0.2.1:5", Refused: true}
	login := func(after time.Duration) []broker.Activity {
		return []broker.Activity{{Kind: broker.ClientConnected, ClientID: "lamp", Address: "192.0.2.1:6", At: now.Add(after)}}
	}
	for i, c := range []struct {
		kind   cause.Kind
		logins []broker.Activity
		want   bool
	}{
		{cause.NotTLS, nil, true},
		{cause.NotTLS, login(-time.Second), true},
		{cause.NotTLS, login(time.Second), false},
		{cause.LeftBeforeConnect, login(-time.Second), false},
		{cause.LeftAfterHandshake, nil, true},
	} {
		facts := &Facts{Failures: []recent.Ending{{Failure: failure, Cause: cause.Cause{Kind: c.kind}}}}
		facts.Activities = c.logins
		x := &inquiry{Question: Question{Client: "192.0.2.1"}, Facts: facts, now: now, subscriber: pastOf("192.0.2.1", facts)}
		x.explainClient()
		if x.has("connection refused") != c.want {
			t.Errorf("%d: want a refusal: %t, got\n%s", i, c.want, x.Text())
		}
	}
}
