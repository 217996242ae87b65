package diagnosis

import (
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

const guestReads = "user guest\ntopic read coast/#\n"

func publishAsGuest(s *stage) {
	s.connect(userHello("buoy", "guest")).publish(packet.Message{Topic: "coast/waves"})
}

func connectPlug(s *stage) {
	hello := cleanHello("DVES_1")
	hello.Will = &packet.Will{Message: packet.Message{Topic: "tele/kitchen/LWT"}}
	s.connectFrom("192.0.2.7", hello)
}

// firstQuestions come from an owner who knows the device, but not the topic, the subscriber or the client identifier.
var firstQuestions = []question{
	{
		name: "no acknowledgement, without a topic",
		play: func(s *stage) {
			s.connect(cleanHello("dryer")).subscribe("a", 1).silent = true
			s.publishOnce(cleanHello("app"), packet.Message{Topic: "a", QoS: 1})
		},
		ask: whyIn{Client: "dryer"}, reason: "unacknowledged", fact: "1 message",
	},
	{
		name: "denied publisher, without a topic", rules: guestReads, play: publishAsGuest,
		ask: whyIn{Client: "buoy"}, reason: "publisher refused", fact: "explain publish coast/waves",
	},
	{
		name: "denied publisher, with its topic", rules: guestReads, play: publishAsGuest,
		ask: whyIn{Client: "buoy", Topic: "coast/waves"}, reason: "publisher refused", fact: "explain publish coast/waves",
	},
	{
		name: "denied publisher that has left", rules: guestReads,
		play: func(s *stage) { s.publishOnce(userHello("buoy", "guest"), packet.Message{Topic: "coast/waves"}) },
		ask:  whyIn{Client: "buoy"}, reason: "publisher refused", fact: "explain publish coast/waves",
	},
	{
		name: "address of a client", play: connectPlug,
		ask: whyIn{Client: "192.0.2.7"}, reason: "address", fact: `"DVES_1"`,
	},
	{
		name: "address of two clients",
		play: func(s *stage) {
			connectPlug(s)
			hello := cleanHello("second")
			s.open("192.0.2.7", hello).send(&hello)
		},
		ask: whyIn{Client: "192.0.2.7"}, reason: "address", fact: `"second", "DVES_1"`,
	},
	{
		name: "name in the topics of a client", play: connectPlug,
		ask: whyIn{Client: "kitchen"}, reason: "no session", fact: `"DVES_1" has connected with that name`,
	},
	{
		name: "address of a refused client", rules: guestReads,
		play: func(s *stage) {
			hello := withWill(userHello("buoy", "guest"), 0)
			s.open("192.0.2.7", hello).send(&hello)
		},
		ask: whyIn{Client: "192.0.2.7"}, reason: "connection refused", fact: `"buoy" cannot connect from 192.0.2.7.*will`,
	},
	{
		name: "address of a refused client and a later one", rules: guestReads,
		play: func(s *stage) {
			for _, hello := range []packet.Connect{withWill(userHello("buoy", "guest"), 0), userHello("reader", "guest")} {
				s.open("192.0.2.7", hello).send(&hello)
				s.wait(time.Second)
			}
		},
		ask: whyIn{Client: "192.0.2.7"}, reason: "address", fact: `"reader"; the broker refused "buoy"`,
	},
}
