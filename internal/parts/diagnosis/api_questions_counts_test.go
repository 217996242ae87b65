package diagnosis

import (
	"fmt"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// report publishes n different messages to the topic "a".
func (a *actor) report(n int, qos packet.QoS) *actor {
	a.s.t.Helper()
	for i := range n {
		a.publish(packet.Message{Topic: "a", Payload: fmt.Append(nil, i), QoS: qos})
	}
	return a
}

// TestWhyCounts checks that a count says "at least" when more has happened than the broker remembers.
func TestWhyCounts(t *testing.T) {
	t.Parallel()
	connections := func(n int, end func(*actor)) func(*stage) {
		return func(s *stage) {
			for range n {
				end(s.connect(cleanHello("sub")))
				s.wait(time.Second)
			}
			s.connect(cleanHello("sub"))
		}
	}
	stay := func(*actor) {}
	invalid := func(a *actor) { a.sendBytes("\x30\x05\x00\x03b/+") }
	checkAnswers(t, []wholeAnswer{
		{name: "few breaks", play: connections(3, (*actor).drop), reasons: "unstable, no subscription", fact: `dropped 3 times`},
		{name: "breaks", play: connections(30, (*actor).drop), reasons: "unstable, no subscription", fact: `dropped 30 times`},
		{name: "takeovers", play: connections(30, stay), reasons: "same identifier, no subscription", fact: `dropped 30 times`},
		{name: "thrown out", play: connections(30, invalid), reasons: "disconnected, no subscription", fact: `dropped 30 times`},
		{name: "missed", reasons: "qos 0, absent", fact: `missed at least 8 messages`, play: func(s *stage) {
			s.connect(durableHello("sub")).subscribe("a", 0).disconnect()
			s.connect(cleanHello("pub")).report(20, 0)
		}},
		{name: "copies", reasons: "delivered, publisher repeated, subscribed", fact: `at least 8 times within`, play: func(s *stage) {
			s.connect(cleanHello("sub")).subscribe("a", 0)
			p := s.connect(cleanHello("pub"))
			for range 20 {
				p.publish(plainMessage)
			}
		}},
		{name: "SUBSCRIBEs", reasons: "delivered, subscribed again, subscribed", fact: `has subscribed at least`, play: func(s *stage) {
			sub := s.connect(cleanHello("sub")).subscribe("a", 0)
			s.publishOnce(cleanHello("pub"), keptMessage)
			for range 30 {
				sub.subscribe("a", 0)
			}
		}},
		{name: "refused", rules: "topic read a", reasons: "publisher refused", fact: `at least 1024 messages`, play: func(s *stage) {
			s.connect(cleanHello("sub")).subscribe("a", 0)
			s.connect(cleanHello("pub")).report(1100, 0)
		}},
		{name: "dropped", reasons: "too large", fact: `at least 1024 messages`, play: func(s *stage) {
			hello := hello5("sub", 0)
			hello.MaxPacket = 100
			s.connect(hello).subscribe("a", 0)
			p := s.connect(cleanHello("pub"))
			for i := range 1100 {
				p.publish(packet.Message{Topic: "a", Payload: fmt.Appendf(nil, "%200d", i)})
			}
		}},
	})
}
