package bridge

import (
	"testing"

	"github.com/myelin-mqtt/myelin/broker"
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
	hub.retain("t/state", 0, "online")
	hub.retain("t/reading", 1, "21")
	hub.retain("t/button", 1, "pressed")
	l := edge.bridge(Settings{In: rules("t/#")}, hub.url)
	stop := run(t, l)
	for _, name := range []string{"t/state", "t/reading", "t/button"} {
		edge.retained(name)
	}
	wait.Until(t, "the acknowledgements", func() bool {
		s, _ := hub.Session("here.b")
		return s.Inflight == 0
	})
	stop()
	hub.awaitAbsence("here.b")
	hub.retain("t/button", 1, "pressed")
	hub.retain("t/button", 1, "released")
	in := edge.watch("t/#")
	run(t, l)
	in.expect("pressed", "released", "released")
	hub.publish("t/reading", 1, "end")
	in.expect("end")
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
