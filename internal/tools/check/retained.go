package check

import (
	"fmt"

	"github.com/myelin-mqtt/myelin/packet"
)

// retain publishes a retained message. An empty payload removes it.
func (c *conn) retain(topic, payload string) {
	c.publish(&packet.Message{Topic: topic, Payload: []byte(payload), QoS: c.t.qos(1), Retain: true})
}

// expectRetained checks that a new subscription to topic receives a retained message with the given payload. If payload
// is empty, it checks that no message arrives.
func (t *trial) expectRetained(topic, payload string) {
	c := t.subscriber(t.qos(1), topic)
	if payload == "" {
		c.expectSilence("there must be no retained message")
	} else {
		t.require(c.expect(payload).Retain(), "RETAIN is not set on a retained message for a new subscription")
	}
	c.close()
}

// retained publishes, replaces and removes a retained message.
func retained(t *trial) {
	t.needRetain()
	topic := t.topic("t")
	pub, live := t.pubSubPair(t.qos(1), topic)
	for _, payload := range []string{"first", "second"} {
		pub.retain(topic, payload)
		t.require(!live.expect(payload).Retain(), "RETAIN is set on a message for an existing subscription") // [MQTT-3.3.1-12]
		t.expectRetained(topic, payload)                                                                     // [MQTT-3.3.1-5]
	}

	// A message without RETAIN leaves the retained message in place [MQTT-3.3.1-8].
	pub.publish(message(t.qos(1), topic, "passing"))
	live.expect("passing")
	t.expectRetained(topic, "second")

	pub.retain(topic, "") // [MQTT-3.3.1-6]
	live.expect("")
	t.expectRetained(topic, "")
}

// retainHandling checks each value of the Retain Handling option, with a new and with a repeated subscription.
func retainHandling(t *trial) {
	t.needV5()
	t.needRetain()
	topic := t.topic("t")
	t.clean().retain(topic, "kept")
	for handling, sent := range [3][2]bool{{true, true}, {true, false}, {false, false}} {
		c := t.clean()
		for i, state := range []string{"new", "there"} {
			c.subscribeAs(packet.SubOptions(t.qos(1))|packet.SubOptions(handling)<<packet.RetainHandlingShift, topic, 0)
			if sent[i] { // [MQTT-3.3.1-9] [MQTT-3.3.1-10]
				c.expect("kept")
			} else { // [MQTT-3.3.1-11]
				c.expectSilence(fmt.Sprintf("Retain Handling %d, subscription %s", handling, state))
			}
		}
		c.close()
	}
}

// retainAsPublished checks that the RETAIN flag is preserved [MQTT-3.3.1-13].
func retainAsPublished(t *trial) {
	t.needV5()
	t.needRetain()
	topic := t.topic("t")
	sub := t.clean()
	sub.subscribeAs(packet.SubOptions(t.qos(1))|packet.RetainAsPublished, topic, 0)
	pub := t.clean()
	for _, retain := range []bool{true, false} {
		pub.publish(&packet.Message{Topic: topic, Payload: []byte("m"), QoS: t.qos(1), Retain: retain})
		got := sub.expect("m").Retain()
		t.require(got == retain, "RETAIN %t arrives where %t was published", got, retain)
	}
}
