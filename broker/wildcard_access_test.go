package broker

import (
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
)

// noSecrets is an Authorizer that knows only the actions Publish and Subscribe. It cannot decide the topic "slow" for
// the client "all".
type noSecrets struct{}

func (noSecrets) Epoch() uint32 { return 0 }

func (noSecrets) Access(q *AccessRequest, _ func()) Decision {
	switch {
	case q.Action == Publish:
		return Allow
	case q.Topic == "slow" && q.Client.ID == "all":
		return Later
	case q.Action == Subscribe && !strings.HasPrefix(q.Topic, "secret/"):
		return Allow
	}
	return Deny
}

func TestAWildcardDoesNotBypassTheAuthorizer(t *testing.T) {
	t.Parallel()
	o := Options{SysInterval: -1, Authorizer: noSecrets{}, DataDir: t.TempDir()}
	r := start(t, o)
	publish := func(m packet.Message) {
		t.Helper()
		p := r.client("p")
		p.send(pub(m, 1))
		expect[*packet.Ack](p)
		p.leave(r)
	}
	publish(packet.Message{Topic: "secret/retained", Payload: []byte("4711"), QoS: 1, Retain: true})
	all := r.client("all")
	all.subscribe("#", 1)
	member := r.client("member")
	member.subscribe("$share/g/+/live", 1)
	offline, _ := r.connect(durable("offline"))
	offline.subscribe("+/+", 1)
	offline.leave(r)
	for _, name := range []string{"secret/live", "slow", "open/live"} {
		publish(packet.Message{Topic: name, QoS: 1})
	}
	got := []*packet.Publish{expect[*packet.Publish](all), expect[*packet.Publish](member)}

	r.Close()
	r = start(t, o)
	publish(packet.Message{Topic: "secret/queued", QoS: 1})
	publish(packet.Message{Topic: "open/queued", QoS: 1})
	offline, _ = r.connect(durable("offline"))
	got = append(got, expect[*packet.Publish](offline), expect[*packet.Publish](offline))
	for i, want := range []string{"open/live", "open/live", "open/live", "open/queued"} {
		if string(got[i].Topic()) != want {
			t.Errorf("message %d: got %v, want the topic %s", i, got[i], want)
		}
	}
}

// fixedAnswer is an Authenticator that gives every client the same answer.
type fixedAnswer AuthAnswer

func (a fixedAnswer) Auth(_ *AuthRequest, done func(AuthAnswer)) { done(AuthAnswer(a)) }

func TestAnAnswerWithAReasonRefuses(t *testing.T) {
	t.Parallel()
	for _, a := range []fixedAnswer{{Reason: "wrong password"}, {Detail: "no such user"}} {
		r := start(t, Options{SysInterval: -1, Authenticator: a})
		c := r.dial(packet.V5)
		c.send(&packet.Connect{Version: packet.V5, ClientID: "c"})
		if got := expect[*packet.Connack](c); got.Code != packet.NotAuthorized {
			t.Errorf("%+v: got %v, want NotAuthorized", a, got)
		}
	}
}
