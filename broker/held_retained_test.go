package broker

import (
	"strconv"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
)

// A topic changes while a new subscription waits for its window. Its values must not go backwards.
func TestStateDoesNotGoBackwards(t *testing.T) { checkStateOrder(t, false) }

// The subscription also waits behind an earlier SUBSCRIBE, whose retained message waits for the window.
func TestStateDoesNotGoBackwardsAfterTwoSubscribes(t *testing.T) { checkStateOrder(t, true) }

func checkStateOrder(t *testing.T, subscribesTwice bool) {
	type change struct {
		qos    packet.QoS
		retain bool
	}
	for name, changes := range map[string][]change{
		"same QoS":          {{1, true}, {1, true}},
		"falling QoS":       {{1, true}, {1, true}, {0, true}},
		"rising QoS":        {{0, true}, {0, true}, {1, true}},
		"first is not kept": {{1, false}, {1, true}},
	} {
		for session, expiry := range map[string]uint32{"clean": 0, "durable": 100} {
			t.Run(name+"/"+session, func(t *testing.T) {
				t.Parallel()
				r := start(t, Options{SysInterval: -1})
				publish := func(topic string, value int, c change) {
					m := Message{Topic: topic, Payload: []byte(strconv.Itoa(value)), QoS: c.qos, Retain: c.retain}
					if err := r.Publish(t.Context(), m); err != nil {
						t.Fatal(err)
					}
				}
				publish("busy", 0, change{1, true})
				publish("state", 0, change{1, true})
				sub, _ := r.connect(packet.Connect{ClientID: "sub", SessionExpiry: expiry, ReceiveMax: 1})
				sub.subscribe("busy", 1)
				first := expect[*packet.Publish](sub)
				publish("busy", 1, change{1, false}) // the subscription waits for this one
				if subscribesTwice {
					sub.subscribe("busy", 1)
					publish("busy", 2, change{1, false})
				}
				sub.subscribe("state", 1)
				for i, c := range changes {
					publish("state", i+1, c)
				}
				publish("state", 9, change{1, false})
				sub.send(&packet.Ack{Kind: packet.PUBACK, ID: first.ID})
				var values []int
				for retained, last := false, 0; !retained || last != 9; {
					m := expect[*packet.Publish](sub)
					if m.QoS() > 0 {
						sub.send(&packet.Ack{Kind: packet.PUBACK, ID: m.ID})
					}
					if string(m.Topic()) != "state" {
						continue
					}
					value, _ := strconv.Atoi(string(m.Payload()))
					values = append(values, value)
					retained = retained || m.Retain()
					if value < last && last != 9 { // 9 is not a state
						t.Fatalf("the values are %v", values)
					}
					last = max(last, value)
				}
			})
		}
	}
}

// TestSubscribeWithoutRetainedHoldsNothing checks that a QoS 0 message passes a full window after a SUBSCRIBE that
// matches no retained message.
func TestSubscribeWithoutRetainedHoldsNothing(t *testing.T) {
	t.Parallel()
	eachSite(t, []int{0, 1, 3}, func(t *testing.T, x *site) {
		x.o.MaxInflight = 1
		x.start()
		p := x.connect(0, packet.Connect{ClientID: "p", CleanStart: true})
		for _, expiry := range []uint32{0, 100} {
			s := x.connect(1, packet.Connect{ClientID: "s", CleanStart: true, SessionExpiry: expiry})
			s.subscribe("jobs", 1)
			for id := range uint16(3) {
				p.publishAcked(message("jobs", "job", 1, id+1))
			}
			expect[*packet.Publish](s)
			for q, name := range []string{"a", "b"} {
				s.subscribe(name, packet.SubOptions(q))
				p.send(message(name, "response", 0, 0))
				x.settle()
				s.expectPayloads("response")
			}
			x.drop(s)
		}
	})
}
