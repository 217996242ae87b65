package diagnosis

import (
	"fmt"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/packet"
)

// hello5 is the CONNECT of an MQTT 5 client whose session stays for some seconds.
func hello5(id string, expiry uint32) packet.Connect {
	return packet.Connect{Version: packet.V5, ClientID: id, SessionExpiry: expiry}
}

// withWill adds a will for the topic "state".
func withWill(c packet.Connect, delay uint32) packet.Connect {
	c.Will = &packet.Will{Message: packet.Message{Topic: "state", Payload: []byte("gone")}, Delay: delay}
	return c
}

// publishToWildcard sends a PUBLISH for "a/+", which costs the client its connection.
func publishToWildcard(s *stage) {
	s.connect(cleanHello("sub")).subscribe("a/b", 0)
	p := s.connect(cleanHello("pub"))
	if _, err := p.conn.Write([]byte("\x30\x05\x00\x03a/+")); err != nil {
		s.t.Fatal(err)
	}
	s.wait(time.Second)
}

// sleepingSensor publishes once a minute, each time on a new connection, and sleeps without a DISCONNECT.
func sleepingSensor(keepAlive uint16) func(*stage) {
	return func(s *stage) {
		sub := s.connect(cleanHello("sub")).subscribe("a", 0)
		hello := cleanHello("pub")
		hello.KeepAlive = keepAlive
		for range 4 {
			s.connect(hello).publish(packet.Message{Topic: "a"})
			s.wait(time.Minute)
		}
		sub.wants(4)
	}
}

var longTopic = strings.Repeat("y", 260)

// ownQuestions have the causes that no public question has, and cases in which a plausible cause is wrong.
var ownQuestions = []question{
	{
		name: "wildcard in a PUBLISH", play: publishToWildcard, ask: whyIn{Client: "sub", Topic: "a/b"},
		gets: "no", reason: "publisher disconnected", fact: `disconnected pub .*"a/\+"`,
	},
	{
		name: "invalid topic that the owner does not know", play: publishToWildcard, ask: whyIn{Client: "pub"},
		gets: "no", reason: "disconnected", fact: `the client had published to "a/`,
	},
	{
		name: "unknown publisher", play: publishToWildcard, ask: whyIn{Client: "sub", Topic: "a/b", Publisher: "other"},
		gets: "no", reason: "publisher absent", fact: `other is offline`,
	},
	{
		name: "identifier in another case", play: publishToWildcard, ask: whyIn{Client: "Sub", Topic: "a/b"},
		gets: "no", reason: "no session", fact: `but "sub" has`,
	},
	{
		name: "publisher is refused", options: broker.Options{MaxConnections: 1},
		play: func(s *stage) {
			s.connect(cleanHello("sub")).subscribe("a", 0)
			s.open("192.0.2.1", cleanHello("pub")).send(new(cleanHello("pub"))).wantsConnected(false)
		},
		ask:  whyIn{Client: "sub", Topic: "a", Publisher: "pub"},
		gets: "no", reason: "publisher absent", fact: `cannot connect from 192.0.2.1`,
	},
	{
		name: "subscriber is refused", options: broker.Options{MaxConnections: 1},
		play: func(s *stage) {
			s.connect(cleanHello("pub"))
			s.open("192.0.2.1", cleanHello("sub")).send(new(cleanHello("sub"))).wantsConnected(false)
		},
		ask: whyIn{Client: "sub", Topic: "a"}, gets: "no", reason: "connection refused", fact: `192.0.2.1`,
	},
	{
		name: "publisher leaves too soon",
		play: func(s *stage) {
			s.connect(cleanHello("sub")).subscribe("a", 0)
			s.connect(cleanHello("pub")).drop()
		},
		ask: whyIn{Client: "sub", Topic: "a", Publisher: "pub"}, reason: "nothing published", fact: `before it had published anything`,
	},
	{
		name: "unsubscribed",
		play: func(s *stage) {
			s.connect(cleanHello("sub")).subscribe("a/#", 0).send(&packet.Unsubscribe{ID: 9, Filters: []string{"a/#"}})
		},
		ask: whyIn{Client: "sub", Topic: "a/b"}, gets: "no", reason: "unsubscribed", fact: `"a/#"`,
	},
	{
		name: "session expires",
		play: func(s *stage) {
			s.connect(hello5("sub", 60)).subscribe("a", 1).disconnect()
			s.wait(2 * time.Minute)
			s.connect(hello5("sub", 60))
		},
		ask: whyIn{Client: "sub", Topic: "a"}, gets: "no", reason: "session ended", fact: `expired.* 1m0s`,
	},
	{
		name: "one clean start",
		play: func(s *stage) {
			s.connect(durableHello("sub")).subscribe("a", 1).disconnect()
			s.connectFrom("192.0.2.1", cleanHello("sub")).disconnect()
			s.publishOnce(cleanHello("pub"), packet.Message{Topic: "a", QoS: 1})
			s.connect(durableHello("sub")).subscribe("a", 1).wants(0)
		},
		ask: whyIn{Client: "sub", Topic: "a"}, gets: "no", reason: "session replaced", fact: `192.0.2.1 with clean start`,
	},
	{
		name: "a device replaces its own connection",
		play: func(s *stage) {
			s.connect(cleanHello("sub")).subscribe("a", 0)
			s.wait(time.Minute)
			again := s.connect(cleanHello("sub")).subscribe("a", 0)
			s.publishOnce(cleanHello("pub"), packet.Message{Topic: "a"})
			again.wants(1)
		},
		ask: whyIn{Client: "sub", Topic: "a"}, gets: "yes", reason: "delivered", fact: `from pub`,
	},
	{
		name: "missed once, and delivered since",
		play: func(s *stage) {
			s.connect(durableHello("sub")).subscribe("a", 1).drop()
			p := s.connect(cleanHello("pub")).publish(packet.Message{Topic: "a"})
			back := s.connect(durableHello("sub")).subscribe("a", 1)
			p.publish(packet.Message{Topic: "a"})
			back.wants(1)
		},
		ask: whyIn{Client: "sub", Topic: "a"}, gets: "some", reason: "qos 0", fact: `missed 1 message`,
	},
	{
		name: "QoS 0 is queued", options: broker.Options{Queue: broker.QueueOptions{QoS0: true}},
		play: func(s *stage) {
			s.connect(durableHello("sub")).subscribe("a", 1).drop()
			s.publishOnce(cleanHello("pub"), packet.Message{Topic: "a"})
			s.connect(durableHello("sub")).wants(1)
		},
		ask: whyIn{Client: "sub", Topic: "a"}, gets: "yes", reason: "delivered",
	},
	{
		name: "near miss that another client gets",
		play: func(s *stage) {
			s.connect(cleanHello("logger")).subscribe("#", 0)
			s.connect(cleanHello("sub")).subscribe("home/+/door", 0)
			s.publishOnce(cleanHello("pub"), packet.Message{Topic: "home/hall/door "})
		},
		ask: whyIn{Client: "sub", Topic: "home/+/door"}, gets: "no", reason: "similar topic", fact: `"home/hall/door ".*a space`,
	},
	{
		name: "near miss of a subscriber that has given up",
		play: func(s *stage) { s.connect(cleanHello("sub")).subscribe("/a/b", 0).disconnect() },
		ask:  whyIn{Client: "sub", Topic: "a/b"}, gets: "no", reason: "similar topic", fact: `"/a/b"`,
	},
	{
		name: "retained message for a shared subscription",
		play: func(s *stage) {
			s.publishOnce(cleanHello("pub"), packet.Message{Topic: "a", Retain: true})
			s.connect(cleanHello("sub")).subscribe("$share/g/a", 0).wants(0)
		},
		ask: whyIn{Client: "sub", Topic: "a"}, gets: "no", reason: "too early", fact: `shared subscription receives no retained`,
	},
	{
		name: "will of a client that is still connected",
		play: func(s *stage) {
			s.connect(cleanHello("sub")).subscribe("state", 0)
			hello := withWill(cleanHello("pub"), 0)
			hello.KeepAlive = 60
			s.connect(hello)
		},
		ask: whyIn{Client: "sub", Topic: "state"}, reason: "will pending", fact: `1m30s`,
	},
	{
		name: "back within the will delay",
		play: func(s *stage) {
			sub := s.connect(cleanHello("sub")).subscribe("state", 0)
			s.connect(withWill(hello5("pub", 600), 30)).drop()
			s.connect(withWill(hello5("pub", 600), 30))
			s.wait(time.Minute)
			sub.wants(0)
		},
		ask: whyIn{Client: "sub", Topic: "state"}, gets: "no", reason: "will withdrawn", fact: `will delay of 30s`,
	},
	{
		name: "will that is published",
		play: func(s *stage) {
			sub := s.connect(cleanHello("sub")).subscribe("state", 0)
			s.connect(withWill(cleanHello("pub"), 0)).drop()
			sub.wants(1)
		},
		ask: whyIn{Client: "sub", Topic: "state"}, gets: "yes", reason: "delivered",
	},
	{
		name: "will of a former identifier", thread: "https://github.com/knolleary/pubsubclient/issues/650",
		play: func(s *stage) {
			sub := s.connect(cleanHello("sub")).subscribe("state", 0)
			old := s.connect(withWill(cleanHello("ESP-1a2b"), 0))
			s.wait(time.Minute)
			s.connect(withWill(cleanHello("ESP-9f3c"), 0)).publish(packet.Message{Topic: "state", Payload: []byte("online")})
			s.wait(time.Minute)
			old.drop()
			sub.wants(2)
		},
		ask: whyIn{Client: "sub", Topic: "state"}, gets: "yes", reason: "delivered", fact: `will of ESP-1a2b.*ESP-9f3c.*still online`,
	},
	{
		name: "loss that is forgotten among many", options: broker.Options{Queue: broker.QueueOptions{MaxMessages: 5}},
		play: func(s *stage) {
			s.connect(durableHello("sub")).subscribe("#", 1).disconnect()
			s.publishOnce(cleanHello("pub"), packet.Message{Topic: "alarm", QoS: 1})
			for range 1100 {
				if err := s.server.Broker().Publish(s.t.Context(), broker.Message{Topic: "power", QoS: 1}); err != nil {
					s.t.Fatal(err)
				}
			}
			s.connect(durableHello("sub")).wants(5)
		},
		ask: whyIn{Client: "sub", Topic: "alarm"}, gets: "some", reason: "queue full", fact: `1096 messages.*no record`,
	},
	{
		name: "full queue refuses", options: broker.Options{Queue: broker.QueueOptions{MaxMessages: 2, Policy: broker.Refuse}},
		play: func(s *stage) {
			s.connect(durableHello("sub")).subscribe("a", 1).disconnect()
			p := s.connect(cleanHello("pub"))
			for range 3 {
				p.publish(packet.Message{Topic: "a", QoS: 1})
			}
			s.connect(durableHello("sub")).wants(2)
		},
		ask: whyIn{Client: "sub", Topic: "a"}, gets: "no", reason: "refused", fact: `a queue or the disk is full`,
	},
	{
		name: "long topics with the same beginning",
		play: func(s *stage) {
			sub := s.connect(cleanHello("sub")).subscribe(longTopic+"a", 0).subscribe("other", 0)
			s.connect(cleanHello("pub")).publish(packet.Message{Topic: longTopic + "b"}).publish(packet.Message{Topic: "other"})
			sub.wants(1)
		},
		ask: whyIn{Client: "sub", Topic: longTopic + "a"}, gets: "unknown", reason: "not confirmed",
	},
	{
		name: "trouble that is long over",
		play: func(s *stage) {
			s.connect(durableHello("sub")).subscribe("a", 1).drop()
			p := s.connect(cleanHello("pub")).publish(packet.Message{Topic: "a"})
			s.connect(durableHello("sub"))
			s.wait(10 * time.Minute)
			p.publish(packet.Message{Topic: "a"})
		},
		ask: whyIn{Client: "sub", Topic: "a"}, gets: "yes", reason: "delivered",
	},
	{
		name: "online again after a DISCONNECT",
		play: func(s *stage) {
			s.connect(cleanHello("sub")).subscribe("state", 0)
			s.publishOnce(withWill(cleanHello("pub"), 0), packet.Message{Topic: "state"})
			s.connect(withWill(cleanHello("pub"), 0)).publish(packet.Message{Topic: "state"})
		},
		ask: whyIn{Client: "sub", Topic: "state"}, gets: "yes", reason: "delivered",
	},
	{
		name: "sensor wakes within its keep alive", play: sleepingSensor(300), // two programs with one identifier look the same
		ask: whyIn{Client: "sub", Topic: "a"}, gets: "unknown", reason: "delivered", fact: `cannot tell`,
	},
	{
		name: "sensor sleeps beyond its keep alive", play: sleepingSensor(15),
		ask: whyIn{Client: "sub", Topic: "a"}, gets: "yes", reason: "delivered",
	},
	{
		name: "another publisher", play: sleepingSensor(0), ask: whyIn{Client: "sub", Topic: "a", Publisher: "sub"},
		gets: "unknown", reason: "nothing published", fact: `none of the recent messages`,
	},
	{
		name: "filter that is wider than the subscription",
		play: func(s *stage) {
			s.connect(cleanHello("sub")).subscribe("a/b", 0)
			s.connect(cleanHello("pub")).publish(packet.Message{Topic: "a/c"}).publish(packet.Message{Topic: "a/b"})
		},
		ask: whyIn{Client: "sub", Topic: "a/#"}, gets: "some", reason: "no subscription", fact: `"a/c"`,
	},
	{
		name: "publisher is denied another topic", rules: "user u\ntopic readwrite a",
		play: func(s *stage) {
			s.connect(userHello("sub", "u")).subscribe("a", 0)
			s.connect(userHello("pub", "u")).publish(packet.Message{Topic: "b"})
		},
		ask: whyIn{Client: "sub", Topic: "a", Publisher: "pub"}, reason: "nothing published", fact: `refused a message from pub to "b"`,
	},
	{
		name: "denied publisher has left", rules: "user u\ntopic read a",
		play: func(s *stage) {
			s.connect(userHello("sub", "u")).subscribe("a", 0)
			s.publishOnce(userHello("pub", "u"), packet.Message{Topic: "a"})
		},
		ask: whyIn{Client: "sub", Topic: "a"}, gets: "no", reason: "publisher refused", fact: `--client pub --user u`,
	},
	{
		name: "clean start of another client",
		play: func(s *stage) {
			s.connect(durableHello("other")).subscribe("a", 1).disconnect()
			s.connect(cleanHello("other")).disconnect()
			s.connect(durableHello("sub"))
		},
		ask: whyIn{Client: "sub", Topic: "a"}, gets: "no", reason: "no subscription",
	},
	{
		name: "message between two subscriptions",
		play: func(s *stage) {
			sub := s.connect(cleanHello("sub")).subscribe("a", 0).send(&packet.Unsubscribe{ID: 9, Filters: []string{"a"}})
			s.publishOnce(cleanHello("pub"), packet.Message{Topic: "a"})
			sub.subscribe("a", 0).wants(0)
		},
		ask: whyIn{Client: "sub", Topic: "a"}, gets: "no", reason: "unsubscribed", fact: `missed 1 message`,
	},
	{
		name: "forgotten among many topics",
		play: func(s *stage) {
			sub := s.connect(cleanHello("sub")).subscribe("a", 0)
			s.publishOnce(cleanHello("pub"), packet.Message{Topic: "a"})
			sub.wants(1)
			for i := range 2500 {
				if err := s.server.Broker().Publish(s.t.Context(), broker.Message{Topic: fmt.Sprint("other/", i)}); err != nil {
					s.t.Fatal(err)
				}
				time.Sleep(10 * time.Millisecond)
			}
		},
		ask: whyIn{Client: "sub", Topic: "a"}, gets: "unknown", reason: "not confirmed", fact: `routed 1 message`,
	},
}
