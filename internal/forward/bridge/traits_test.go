package bridge

import (
	"fmt"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

func TestQoS2StaysWithMQTT311(t *testing.T) {
	edge, hub := twoSites(t)
	here := edge.watch("in")
	there := hub.watch("out")
	run(t, edge.bridge(Settings{Out: rules("out"), In: rules("in"), Version: "3.1.1"}, hub.url))
	edge.publish("out", 2, "a")
	hub.publish("in", 2, "b")
	if out, in := there.expect("a").QoS, here.expect("b").QoS; out != 2 || in != 2 {
		t.Errorf("got QoS %d outwards and %d inwards, want 2", out, in)
	}
}

func TestATraitThatEndsEachConnection(t *testing.T) {
	const states = 10
	for hint, x := range map[string]struct {
		message  packet.Message
		dislikes func(packet.Packet) bool
	}{
		retainHint: {packet.Message{QoS: 1, Retain: true}, func(p packet.Packet) bool {
			m, ok := p.(*packet.Publish)
			return ok && m.Retain()
		}},
		qos2Hint: {packet.Message{QoS: 2}, func(p packet.Packet) bool {
			m, ok := p.(*packet.Publish)
			return (ok && m.QoS() == 2) || p.Type() == packet.PUBREL
		}},
	} {
		t.Run(hint, func(t *testing.T) {
			edge, hub := twoSites(t)
			there := hub.watch("site/reading")
			f := hub.front(func(p packet.Packet) verdict {
				if x.dislikes(p) {
					return hangUp
				}
				return pass
			})
			l := edge.bridge(Settings{Out: rules("site/#"), Version: "3.1.1", CleanSession: true}, f.url)
			for i := range states {
				m := x.message
				m.Topic = fmt.Sprint("site/", i)
				m.Payload = []byte("on")
				check(t, edge.Publish(t.Context(), m))
			}
			run(t, l)
			wait.Until(t, "the hint", func() bool { return l.report().Hint == hint })
			edge.publishNumbers("site/reading", 1, 0, 5)
			there.expectNumbers(5)
			l.drained()
			if got := len(l.rejected()); got != states {
				t.Errorf("%d messages are set aside, want %d", got, states)
			}
		})
	}
}

func TestASubscriptionFallsBackToQoS1(t *testing.T) {
	edge, hub := twoSites(t)
	here := edge.watch("in")
	f := hub.front(func(p packet.Packet) verdict {
		if s, ok := p.(*packet.Subscribe); ok && s.Filters[0].Options.QoS() == 2 {
			return hangUp
		}
		return pass
	})
	l := edge.bridge(Settings{In: rules("in"), Version: "3.1.1"}, f.url)
	run(t, l)
	hub.publish("in", 1, "command")
	here.expect("command")
	if got := l.report().Warning.Hint; got != qos2Hint {
		t.Errorf("got the hint %q, want %q", got, qos2Hint)
	}
}
