package diagnosis

import (
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/packet"
)

// publicQuestions are 30 questions from public threads, told in our own words and with names of our own.
var publicQuestions = []question{
	{
		// A person gives one identifier to both commands, so each message throws the subscriber out.
		name:   "publisher with the same identifier",
		thread: "https://github.com/eclipse-mosquitto/mosquitto/issues/845",
		play: func(s *stage) {
			sub := s.connect(durableHello("desk")).subscribe("weather/oslo", 2)
			s.publishOnce(cleanHello("desk"), packet.Message{Topic: "weather/oslo", QoS: 2})
			sub.wantsConnected(false).wants(0)
			s.connect(durableHello("desk")).subscribe("weather/oslo", 2).wants(0)
		},
		ask:    whyIn{Client: "desk", Topic: "weather/oslo"},
		reason: "same identifier", fact: `client ID`,
	},
	{
		// A copied sketch has the identifier of an older board. The new board can publish, but commands miss it.
		name:   "copied sketch",
		thread: "https://github.com/knolleary/pubsubclient/issues/163",
		play: func(s *stage) {
			phone := s.connect(cleanHello("phone"))
			for range 3 {
				fresh := s.connectFrom("192.0.2.21", cleanHello("board")).subscribe("porch/set", 0)
				fresh.publish(packet.Message{Topic: "porch/state"})
				s.connectFrom("192.0.2.20", cleanHello("board")).subscribe("cellar/set", 0)
				phone.publish(packet.Message{Topic: "porch/set"})
				fresh.wantsConnected(false).wants(0)
				s.wait(5 * time.Second)
			}
			s.connectFrom("192.0.2.21", cleanHello("board")).subscribe("porch/set", 0).wants(0)
		},
		ask:    whyIn{Client: "board", Topic: "porch/set"},
		reason: "same identifier", fact: `192\.0\.2\.20`,
	},
	{
		// A program subscribes only at its start. After a break, its library reconnects with a clean session.
		name:   "no subscription after a reconnect",
		thread: "https://github.com/eclipse-paho/paho.mqtt.golang/issues/173",
		play: func(s *stage) {
			sub := s.connect(cleanHello("display")).subscribe("meter/power", 0)
			meter := s.connect(cleanHello("meter")).publish(packet.Message{Topic: "meter/power"})
			sub.wants(1).drop()
			sub = s.connect(cleanHello("display"))
			meter.publish(packet.Message{Topic: "meter/power"})
			sub.wants(0)
		},
		ask:    whyIn{Client: "display", Topic: "meter/power"},
		reason: "session ended", fact: `clean`,
	},
	{
		// An MQTT 5 client turns Clean Start off and sets no session expiry, so nothing waits for it.
		name:   "no session expiry",
		thread: "https://github.com/eclipse-mosquitto/mosquitto/issues/1728",
		play: func(s *stage) {
			hello := packet.Connect{Version: packet.V5, ClientID: "archive"}
			s.connect(hello).subscribe("#", 1).drop()
			s.publishOnce(cleanHello("door"), packet.Message{Topic: "door/opened", QoS: 1})
			s.connect(hello).wants(0)
		},
		ask:    whyIn{Client: "archive", Topic: "door/opened"},
		reason: "session ended", fact: `expiry`,
	},
	{
		// A script does not wait for its SUBACK, and its own message reaches the broker's routing first.
		name:   "message overtakes the subscription",
		thread: "https://github.com/mqttjs/MQTT.js/issues/540",
		play: func(s *stage) {
			s.connect(cleanHello("script")).publish(packet.Message{Topic: "greeting"}).subscribe("greeting", 0).wants(0)
		},
		ask:    whyIn{Client: "script", Topic: "greeting", Publisher: "script"},
		reason: "too early", fact: `before|retain`,
	},
	{
		// A device connects for the first time, and expects the QoS 1 messages that were sent while it had no network.
		name:   "first connection",
		thread: "https://github.com/moscajs/mosca/issues/634",
		play: func(s *stage) {
			office := s.connect(cleanHello("office"))
			for range 3 {
				office.publish(packet.Message{Topic: "van/orders", QoS: 1})
			}
			s.wait(2 * time.Minute)
			s.connect(durableHello("van")).subscribe("van/orders", 1).wants(0)
		},
		ask:    whyIn{Client: "van", Topic: "van/orders"},
		reason: "too early", fact: `same client ID`,
	},
	{
		// A person uses the retain flag as a queue, and a later subscriber gets only the last of four messages.
		name:   "only the last retained message",
		thread: "https://github.com/moscajs/mosca/issues/210",
		play: func(s *stage) {
			writer := s.connect(cleanHello("writer"))
			for i := range byte(4) {
				writer.publish(packet.Message{Topic: "notes", Payload: []byte{'1' + i}, QoS: 1, Retain: true})
			}
			s.wait(10 * time.Second)
			s.connect(cleanHello("reader")).subscribe("notes", 1).wants(1)
		},
		ask:    whyIn{Client: "reader", Topic: "notes"},
		reason: "too early", fact: `\b(last|latest|newest)\b`,
	},
	{
		// A test retains a message without a payload, and then subscribes. Such a message only clears the topic.
		name:   "empty retained message",
		thread: "https://github.com/eclipse-mosquitto/mosquitto/issues/1871",
		play: func(s *stage) {
			s.publishOnce(cleanHello("setup"), packet.Message{Topic: "job/ready", Payload: []byte{}, QoS: 1, Retain: true})
			s.connect(cleanHello("check")).subscribe("job/ready", 1).wants(0)
		},
		ask:    whyIn{Client: "check", Topic: "job/ready"},
		reason: "too early", fact: `empty|(no|without a?) ?payload`,
	},
	{
		// An app resumes its session and does not subscribe again, so it does not get the retained state at its start.
		name:   "retained message in a resumed session",
		thread: "https://github.com/hivemq/hivemq-mqtt-client/issues/452",
		play: func(s *stage) {
			s.connect(cleanHello("heater")).publish(packet.Message{Topic: "heater/mode", QoS: 1, Retain: true})
			s.connect(durableHello("app")).subscribe("heater/mode", 1).wants(1).disconnect()
			s.wait(2 * time.Minute)
			s.connect(durableHello("app")).wants(0)
		},
		ask:    whyIn{Client: "app", Topic: "heater/mode"},
		reason: "session resumed", fact: `retained`,
	},
	{
		// The subscriber has a lasting session and QoS 2, but the command that publishes in its absence uses QoS 0.
		name:   "published with QoS 0",
		thread: "https://github.com/eclipse-mosquitto/mosquitto/issues/3467",
		play: func(s *stage) {
			sub := s.connect(durableHello("inbox")).subscribe("/news", 2)
			s.publishOnce(cleanHello("sender-1"), packet.Message{Topic: "/news"})
			sub.wants(1).disconnect()
			s.publishOnce(cleanHello("sender-2"), packet.Message{Topic: "/news"})
			s.connect(durableHello("inbox")).subscribe("/news", 2).wants(0)
		},
		ask:    whyIn{Client: "inbox", Topic: "/news"},
		reason: "qos 0", fact: `publish`,
	},
	{
		// The messages have QoS 1 and the session lasts, but the library subscribes with QoS 0 by default.
		name:   "subscribed with QoS 0",
		thread: "https://github.com/dotnet/MQTTnet/issues/1089",
		play: func(s *stage) {
			s.connect(durableHello("service")).subscribe("#", 0).disconnect()
			s.connect(cleanHello("press")).publish(packet.Message{Topic: "press/count", QoS: 1})
			s.connect(durableHello("service")).subscribe("#", 0).wants(0)
		},
		ask:    whyIn{Client: "service", Topic: "press/count"},
		reason: "qos 0", fact: `subscri(be|ption)\w* .*QoS`,
	},
	{
		// A plug accepts commands in lower case, but reports in upper case. The panel has lower case for both.
		name:   "upper case",
		thread: "https://github.com/sieren/Homepoint/issues/89",
		play: func(s *stage) {
			panel := s.connect(cleanHello("panel")).subscribe("pond/stat/power1", 0)
			plug := s.connect(cleanHello("plug")).subscribe("pond/cmnd/#", 0)
			panel.publish(packet.Message{Topic: "pond/cmnd/power1"})
			plug.wants(1).publish(packet.Message{Topic: "pond/stat/POWER1"})
			panel.wants(0)
		},
		ask:    whyIn{Client: "panel", Topic: "pond/stat/power1"},
		reason: "similar topic", fact: `(?-i:pond/stat/POWER1)`,
	},
	{
		// An app drops the slash at the beginning of the topic that the person has typed.
		name:   "leading slash",
		thread: "https://github.com/philipparndt/mqtt-analyzer/issues/138",
		play: func(s *stage) {
			sub := s.connect(cleanHello("shell")).subscribe("/lab/bell", 0)
			s.connect(cleanHello("app")).publish(packet.Message{Topic: "lab/bell"})
			sub.wants(0)
		},
		ask:    whyIn{Client: "shell", Topic: "/lab/bell", Publisher: "app"},
		reason: "similar topic", fact: `(^|[^/])lab/bell`,
	},
	{
		// A gateway pads numbers of one digit with a blank when it builds its topics.
		name:   "blank",
		thread: "https://github.com/fredlcore/BSB-LAN/issues/659",
		play: func(s *stage) {
			flow := s.connect(cleanHello("flow")).subscribe("boiler/7", 0)
			gateway := s.connect(cleanHello("gateway"))
			for _, name := range []string{"boiler/ 6", "boiler/ 7", "boiler/70", "boiler/71"} {
				gateway.publish(packet.Message{Topic: name})
			}
			flow.wants(0)
		},
		ask:    whyIn{Client: "flow", Topic: "boiler/7"},
		reason: "similar topic", fact: `boiler/ 7`,
	},
	{
		// A switch answers commands on its fallback topic, which has the same levels in another order.
		name:   "fallback topic",
		thread: "https://github.com/arendst/Tasmota/issues/631",
		play: func(s *stage) {
			hub := s.connect(cleanHello("hub")).subscribe("/fan/stat/POWER", 0)
			fan := s.connect(cleanHello("fan")).subscribe("/fan/cmnd/#", 0)
			hub.publish(packet.Message{Topic: "/fan/cmnd/POWER"})
			fan.wants(1).publish(packet.Message{Topic: "stat/fan/RESULT"}).publish(packet.Message{Topic: "stat/fan/POWER"})
			hub.wants(0)
		},
		ask:    whyIn{Client: "hub", Topic: "/fan/stat/POWER", Publisher: "fan"},
		reason: "similar topic", fact: `stat/fan/POWER`,
	},
	{
		// A person expects a subscription without a wildcard to include the topics below it.
		name:   "level below the filter",
		thread: "https://github.com/mqttjs/MQTT.js/issues/577",
		play: func(s *stage) {
			sub := s.connect(cleanHello("shell")).subscribe("mains", 0)
			script := s.connect(cleanHello("script")).publish(packet.Message{Topic: "mains"})
			sub.wants(1)
			script.publish(packet.Message{Topic: "mains/volts"})
			sub.wants(1)
		},
		ask:    whyIn{Client: "shell", Topic: "mains/volts"},
		reason: "no subscription", fact: `mains/#|more levels`,
	},
	{
		// A person runs two sample programs together, but their topics have nothing to do with each other.
		name:   "two samples",
		thread: "https://github.com/eclipse-paho/paho.mqtt.embedded-c/issues/39",
		play: func(s *stage) {
			sub := s.connect(cleanHello("sample-sub")).subscribe("incoming", 0)
			s.publishOnce(cleanHello("sample-pub"), packet.Message{Topic: "demo"})
			sub.wants(0)
		},
		ask:    whyIn{Client: "sample-sub", Topic: "demo"},
		reason: "no subscription", fact: `incoming`,
	},
	{
		// An exporter subscribes to # and misses the broker's own figures, whose topics begin with $.
		name:   "wildcard and $SYS",
		thread: "https://github.com/kpetremann/mqtt-exporter/issues/92",
		play: func(s *stage) {
			exporter := s.connect(cleanHello("exporter")).subscribe("#", 0)
			s.connect(cleanHello("witness")).subscribe("$SYS/broker/uptime", 0).wants(1).disconnect()
			s.wait(30 * time.Second)
			exporter.wants(0)
		},
		ask:    whyIn{Client: "exporter", Topic: "$SYS/broker/uptime"},
		reason: "no subscription", fact: `wildcard|\$SYS/#`,
	},
	{
		// A person tests a will with the client's button for disconnecting, which sends a DISCONNECT.
		name:   "will after a DISCONNECT",
		thread: "https://github.com/emqx/MQTTX/issues/899",
		play: func(s *stage) {
			watcher := s.connect(cleanHello("watcher")).subscribe("tool/gone", 0)
			hello := cleanHello("tool")
			hello.Will = &packet.Will{Message: packet.Message{Topic: "tool/gone", Payload: []byte("yes")}}
			s.connect(hello).disconnect()
			watcher.wants(0)
		},
		ask:    whyIn{Client: "watcher", Topic: "tool/gone", Publisher: "tool"},
		reason: "will withdrawn", fact: `DISCONNECT`,
	},
	{
		// A sketch subscribes with QoS 1 and goes on publishing, but never calls the function that reads the socket.
		name:   "no loop",
		thread: "https://github.com/knolleary/pubsubclient/issues/775",
		play: func(s *stage) {
			hello := cleanHello("washer")
			hello.KeepAlive = 15
			washer := s.connect(hello).subscribe("washer/start", 1)
			washer.blocked = true
			s.publishOnce(cleanHello("shell"), packet.Message{Topic: "washer/start", QoS: 1})
			for range 4 {
				s.wait(10 * time.Second)
				washer.publish(packet.Message{Topic: "washer/state"})
			}
			washer.wantsConnected(true).wants(0)
		},
		ask:    whyIn{Client: "washer", Topic: "washer/start"},
		reason: "unacknowledged", fact: `acknowledge|PUBACK`,
	},
	{
		// Queued messages arrive before there is a handler. They stay unacknowledged, and fill the window.
		name:    "full window",
		thread:  "https://github.com/eclipse-paho/paho.mqtt.golang/issues/637",
		options: broker.Options{MaxInflight: 10},
		play: func(s *stage) {
			s.connect(durableHello("worker")).subscribe("tasks", 1).disconnect()
			boss := s.connect(cleanHello("boss"))
			for range 10 {
				boss.publish(packet.Message{Topic: "tasks", QoS: 1})
			}
			worker := s.open("127.0.0.1", durableHello("worker"))
			worker.silent = true
			worker.send(&worker.hello).wants(10).subscribe("tasks", 1)
			s.wait(time.Minute)
			boss.publish(packet.Message{Topic: "tasks", QoS: 1})
			worker.wants(10)
		},
		ask:    whyIn{Client: "worker", Topic: "tasks"},
		reason: "unacknowledged", fact: `\b10\b`,
	},
	{
		// A handler works so long on pictures that the client sends no PINGREQ, and it misses the rest of them.
		name:   "busy handler",
		thread: "https://github.com/dotnet/MQTTnet/issues/829",
		play: func(s *stage) {
			hello := cleanHello("editor")
			hello.KeepAlive = 15
			editor := s.connect(hello).subscribe("pictures", 0)
			camera := s.connect(cleanHello("camera")).publish(packet.Message{Topic: "pictures"})
			editor.wants(1).blocked = true
			for range 8 {
				s.wait(5 * time.Second)
				camera.publish(packet.Message{Topic: "pictures"})
			}
			editor.wantsConnected(false)
		},
		ask:    whyIn{Client: "editor", Topic: "pictures"},
		reason: "disconnected", fact: `keep.?alive`,
	},
	{
		// The message arrives, but the library compares topic and filter letter by letter, and discards it.
		name:   "library ignores wildcards",
		thread: "https://github.com/ChrisPulman/MQTTnet.Rx/issues/79",
		play: func(s *stage) {
			robot := s.connect(cleanHello("robot")).subscribe("arm/#", 0)
			s.publishOnce(cleanHello("shell"), packet.Message{Topic: "arm/lift"})
			robot.wants(1)
		},
		ask:    whyIn{Client: "robot", Topic: "arm/lift"},
		reason: "delivered", fact: `program|library|handler|callback`,
	},
	{
		// The broker sends a short and a long message, but the long one does not fit the library's buffer of 512 bytes.
		name:   "small buffer",
		thread: "https://github.com/ExploreEmbedded/Hornbill-Examples/issues/27",
		play: func(s *stage) {
			board := s.connect(cleanHello("board")).subscribe("board/settings", 0)
			cloud := s.connect(cleanHello("cloud")).publish(packet.Message{Topic: "board/settings"})
			cloud.publish(packet.Message{Topic: "board/settings", Payload: make([]byte, 600)})
			board.wants(2)
		},
		ask:    whyIn{Client: "board", Topic: "board/settings"},
		reason: "delivered", fact: `program|library|buffer`,
	},
	{
		// A person writes # in the middle of a filter, where + belongs.
		name:   "# in the middle",
		thread: "https://github.com/node-red/node-red/issues/792",
		play: func(s *stage) {
			sensor := s.connect(cleanHello("sensor"))
			for range 2 {
				flow := s.connect(cleanHello("flow")).subscribe("house/#/humidity", 0)
				sensor.publish(packet.Message{Topic: "house/bath/humidity"})
				flow.wants(0)
				s.wait(15 * time.Second)
			}
		},
		ask:    whyIn{Client: "flow", Topic: "house/bath/humidity"},
		reason: "subscription refused", fact: `house/#/humidity`,
	},
	{
		// A client wants all messages, but the access rules do not allow a subscription to #.
		name:   "# is forbidden",
		thread: "https://github.com/emqx/emqx/issues/3052",
		rules:  "topic readwrite plant/#\n",
		play: func(s *stage) {
			logger := s.connect(cleanHello("logger")).subscribe("#", 0)
			s.connect(cleanHello("pump")).publish(packet.Message{Topic: "plant/pump"})
			logger.wants(0)
		},
		ask:    whyIn{Client: "logger", Topic: "plant/pump"},
		reason: "not permitted", fact: `rule`,
	},
	{
		// The publisher logs in as a user who may only read. MQTT 3.1.1 acknowledges its message all the same.
		name:   "publisher may only read",
		thread: "https://github.com/eclipse-mosquitto/mosquitto/issues/229",
		rules:  "user guest\ntopic read coast/#\n\nuser station\ntopic write coast/#\n",
		play: func(s *stage) {
			sub := s.connect(userHello("map", "guest")).subscribe("coast/#", 2)
			s.publishOnce(userHello("buoy", "guest"), packet.Message{Topic: "coast/waves", QoS: 2})
			sub.wants(0)
		},
		ask:    whyIn{Client: "map", Topic: "coast/waves"},
		reason: "publisher refused", fact: `(?s)buoy.*(denied|rule)|(denied|rule).*buoy`,
	},
	{
		// A list arrives while it is short. When it grows beyond the broker's limit for packets, it vanishes.
		name:    "packet above the limit",
		thread:  "https://github.com/mqttjs/MQTT.js/issues/1005",
		options: broker.Options{MaxPacketSize: 2048},
		play: func(s *stage) {
			page := s.connect(cleanHello("page")).subscribe("ships/all", 0)
			feed := s.connect(cleanHello("feed")).publish(packet.Message{Topic: "ships/all", Payload: make([]byte, 2000)})
			page.wants(1)
			s.wait(10 * time.Second)
			feed.publish(packet.Message{Topic: "ships/all", Payload: make([]byte, 2500)})
			page.wants(1)
		},
		ask:    whyIn{Client: "page", Topic: "ships/all", Publisher: "feed"},
		reason: "publisher refused", fact: `too large|packet.size`,
	},
	{
		// A script waits for one message of a topic that has never had any.
		name:   "unused topic",
		thread: "https://github.com/eclipse-paho/paho.mqtt.python/issues/262",
		play: func(s *stage) {
			script := s.connect(cleanHello("script")).subscribe("attic/smoke", 0)
			s.connect(cleanHello("clock")).publish(packet.Message{Topic: "time"})
			s.wait(time.Minute)
			script.wants(0)
		},
		ask:    whyIn{Client: "script", Topic: "attic/smoke"},
		reason: "nothing published", fact: `publish`,
	},
	{
		// A publisher outruns the subscriber. Beyond 20 messages in flight and 100 in the queue, some are dropped.
		name:    "burst",
		thread:  "https://github.com/eclipse-mosquitto/mosquitto/issues/1821",
		options: broker.Options{MaxInflight: 20, Queue: broker.QueueOptions{MaxMessages: 100, MinRate: -1}},
		play: func(s *stage) {
			sub := s.connect(cleanHello("recorder")).subscribe("samples", 1)
			sub.blocked = true
			probe := s.connect(cleanHello("probe"))
			for range 150 {
				probe.publish(packet.Message{Topic: "samples", QoS: 1})
			}
			sub.blocked = false
			s.wait(time.Second)
			sub.wants(120)
		},
		ask:    whyIn{Client: "recorder", Topic: "samples"},
		reason: "queue full", fact: `\b30\b`,
	},
}
