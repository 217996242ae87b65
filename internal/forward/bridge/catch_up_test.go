package bridge

import (
	"slices"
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

func TestACopyDoesNotReplaceTheNewStateOfItsWriter(t *testing.T) {
	eachProtocol(t, func(t *testing.T, edge, hub site, o Settings) {
		o.Both = rules("#")
		o.CleanSession = true
		hub.retain("door", 1, "closed")
		hub.retain("lost", 1, "kept")
		hub.retain("removed", 1, "old")
		l := edge.bridge(o, hub.url)
		stop := run(t, l)
		edge.retained("door")
		edge.retained("lost")
		edge.retained("removed")
		stop()
		edge.retain("removed", 1, "")
		hub.retain("door", 1, "open")
		hub.retain("lost", 1, "")
		there := hub.watch("door")
		run(t, l)
		hub.retained("lost")
		edge.publish("door", 1, "end")
		there.expect("end")
		wait.Until(t, "the new state", func() bool { return l.retainsPayload("door", []byte("open")) && !l.retains("removed") })
	})
}

func TestARepeatedSubscriptionDoesNotUndoLocalChanges(t *testing.T) {
	edge, hub := twoSites(t)
	l := edge.bridge(Settings{Version: "3.1.1", Both: rules("lamp")}, hub.url)
	stop := run(t, l)
	edge.retain("lamp", 1, "old")
	hub.retained("lamp")
	stop()
	check(t, l.save(t.Context(), without(l.notes(), hasNote))) // as after a CONNECT without an answer
	hub.awaitAbsence("here.b")
	edge.retain("lamp", 1, "new")
	here := edge.watch("lamp")
	run(t, l)
	here.expect("new")
	hub.publish("lamp", 1, "end")
	here.expect("end")
	if n := l.Status().Connects; n != 2 {
		t.Errorf("got %d connections, want 2", n)
	}
}

// twoWayLinks runs f with a bridge and with a leaf, whose topics cross in both directions.
func twoWayLinks(t *testing.T, f func(t *testing.T, edge, hub site, l *opened)) {
	t.Run("bridge", func(t *testing.T) {
		edge, hub := twoSites(t)
		f(t, edge, hub, edge.bridge(Settings{Both: rules("#")}, hub.url))
	})
	t.Run("leaf", func(t *testing.T) {
		edge, hub := twoSites(t)
		f(t, edge, hub, edge.open(Leaf{In: []string{"#"}, Out: []string{"#"}}, hub.url))
	})
}

func TestATwoWayCatchUpKeepsLocalChanges(t *testing.T) {
	twoWayLinks(t, func(t *testing.T, edge, hub site, l *opened) {
		names := []string{"changed/here", "removed/here", "state"} // the far end sends its copies in this order
		for _, name := range names {
			hub.retain(name, 0, "old")
		}
		stop := run(t, l)
		for _, name := range names {
			edge.retained(name)
		}
		stop()
		hub.awaitAbsence(l.Status().Name)
		edge.publishNumbers("backlog", 1, 0, 2*maxInflight)
		edge.retain("changed/here", 1, "new")
		edge.retain("removed/here", 1, "")
		hub.retain("state", 0, "new")
		here := edge.watch("+/here")
		run(t, l)
		wait.Until(t, "the new state", func() bool { return l.retainsPayload("state", []byte("new")) })
		hub.publish("end/here", 1, "end")
		here.expect("end")
	})
}

// The far end has an older message of this broker, as after a crash.
func TestACatchUpDoesNotBringBackAnOlderLocalMessage(t *testing.T) {
	t.Run("the newer one is local", func(t *testing.T) {
		edge, hub := twoSites(t)
		fallBack(t, edge, hub, edge)
	})
	t.Run("the newer one is remote", func(t *testing.T) {
		edge, hub := twoSites(t)
		fallBack(t, edge, hub, hub)
	})
}

func fallBack(t *testing.T, edge, hub, writer site) {
	l := edge.bridge(Settings{Both: rules("#")}, hub.url)
	there := hub.watch("own")
	stop := run(t, l)
	edge.retain("own", 0, "old")
	older := *there.expect("old")
	writer.retain("own", 0, "new")
	there.expect("new")
	wait.Until(t, "the acknowledgements", func() bool { return l.report().Backlog == 0 && l.retainsPayload("own", []byte("new")) })
	stop()
	hub.awaitAbsence("here.b")
	older.QoS = 0
	older.Retain = true
	check(t, hub.Publish(t.Context(), older))
	hub.retain("state", 0, "on")
	run(t, l)
	edge.retained("state")
	if !l.retainsPayload("own", []byte("new")) {
		t.Error("the older message has replaced the newer one")
	}
}

// A far end may omit a copy, so the first message of a topic can be a new one.
func TestACatchUpSkipsNoNewMessage(t *testing.T) {
	edge, hub := twoSites(t)
	l := edge.bridge(Settings{Both: rules("#")}, hub.url)
	l.catchUp = catchUp{burst: newRetainedBurst([]string{"#"}, wait.Patience), topics: crossings{"answer": {isLeaving: true}}}
	for name, payload := range map[string]string{"changed": "new", "removed": "", "answer": "new"} {
		edge.retain(name, 1, "old")
		m := &forward.Message{Message: packet.Message{Topic: name, QoS: 1, Retain: true, Payload: []byte(payload)}}
		if (&flow{link: l.Link}).isNeedlessCopy(m, name, true) {
			t.Errorf("%s: the message is skipped", name)
		}
	}
}

func TestACatchUpSkipsOnlyUnchangedCopies(t *testing.T) {
	edge, hub := twoSites(t)
	hub.retain("t/state", 0, "online")
	hub.retain("t/reading", 0, "21")
	hub.retain("t/gate", 1, "open")
	hub.retain("t/button", 1, "pressed")
	l := edge.bridge(Settings{In: rules("t/#")}, hub.url)
	stop := run(t, l)
	for _, name := range []string{"t/state", "t/reading", "t/gate", "t/button"} {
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
	hub.retain("t/the/last", 0, "new")
	in := edge.watch("t/#")
	run(t, l)
	edge.retained("t/the/last")
	hub.publish("t/end", 1, "end")
	var got []string
	for m := in.next(); m.Topic != "t/end"; m = in.next() {
		if m.Topic != "t/the/last" {
			got = append(got, string(m.Payload))
		}
	}
	// The copy of "released" passes if the local broker has not yet acknowledged the original.
	if want := []string{"pressed", "released"}; !slices.Equal(slices.Compact(got), want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestWhichFiltersCatchUp(t *testing.T) {
	t.Parallel()
	edge := newSite(t, broker.Options{})
	for name, qos := range map[string]packet.QoS{"mixed/0": 0, "mixed/1": 1, "queued/1": 1, "once/0": 0, "once/2": 2, "both/0": 0} {
		edge.retain(name, qos, "x")
	}
	l := edge.bridge(Settings{In: rules("mixed/#", "queued/#", "once/#"), Both: rules("both/#")}, edge.url)
	for version, want := range map[packet.Version][]string{packet.V5: {"both/#", "mixed/#"}, packet.V311: {"mixed/#"}} {
		c := l.planCatchUp(&peer{version: version, connack: new(packet.Connack)}, subscriptions(l.rules[In], 2), 0)
		if got := slices.Sorted(slices.Values(filtersOfSubscriptions(c.due))); !slices.Equal(got, want) {
			t.Errorf("%v: got %q, want %q", version, got, want)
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
