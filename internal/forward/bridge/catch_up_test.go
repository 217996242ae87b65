package bridge

import (
	"testing"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

func TestRetainedMessagesWithQoS0ArriveAfterAnOutage(t *testing.T) {
	eachProtocol(t, func(t *testing.T, edge, hub site, o Settings) {
		o.In = rules("#")
		hub.retain("door", 0, "closed")
		l := edge.bridge(o, hub.url)
		stop := run(t, l)
		edge.retained("door")
		stop()
		hub.awaitAbsence("here.b")
		hub.retain("door", 0, "open")
		hub.retain("new", 0, "on")
		run(t, l)
		wait.Until(t, "the new states", func() bool {
			return l.retainsPayload("door", []byte("open")) && l.retainsPayload("new", []byte("on"))
		})
	})
}

func TestACatchUpSkipsOnlyUnchangedCopies(t *testing.T) {
	edge, hub := twoSites(t)
	hub.retain("a", 0, "online")
	hub.retain("b", 1, "reading")
	l := edge.bridge(Settings{In: rules("#")}, hub.url)
	stop := run(t, l)
	edge.retained("a")
	edge.retained("b")
	stop()
	l.catchUp = newRetainedBurst([]string{"#"}, 0)
	m := &forward.Message{Message: packet.Message{Topic: "a", Payload: []byte("online")}}
	if !l.isNeedlessCopy(m, "a") || l.isNeedlessCopy(m, "a") {
		t.Error("want only the first message with QoS 0 to be skipped")
	}
	m.Message = packet.Message{Topic: "b", QoS: 1, Payload: []byte("reading")}
	if l.isNeedlessCopy(m, "b") {
		t.Error("the message with QoS 1 is skipped, although it may have been queued")
	}
}

func TestWhichFiltersCatchUp(t *testing.T) {
	t.Parallel()
	edge := newSite(t, broker.Options{})
	for name, qos := range map[string]packet.QoS{"mixed/0": 0, "mixed/1": 1, "queued/1": 1, "once/0": 0, "once/2": 2, "both/0": 0} {
		edge.retain(name, qos, "x")
	}
	l := edge.bridge(Settings{In: rules("mixed/#", "queued/#", "once/#"), Both: rules("both/#")}, edge.url)
	for _, r := range l.rules[In] {
		if got := l.needsCatchUp(r.Remote); got != (r.Remote == "mixed/#") {
			t.Errorf("%s: got %v", r.Remote, got)
		}
	}
}

func TestACopyFollowsTheQueuedMessagesOfItsTopic(t *testing.T) {
	out, in := newFlows(t, packet.Connack{})
	check(t, feed("\x33\x07\x00\x01t\x00\x01\x00a"+"\x33\x07\x00\x01t\x00\x02\x00b"+"\x31\x05\x00\x01t\x00c", in, out))
	check(t, feed("\x40\x02\x00\x01", out, in))
	in.advance()
	if got := taken(t, in.to); got != "a b c" {
		t.Errorf("this broker gets %q, want a b c", got)
	}
}
