package check

import (
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// watchWill creates a client with a will, and a subscriber for it.
func (t *trial) watchWill(k packet.Connect) (c, sub *conn) {
	k.Will.Topic = t.topic("will")
	k.Will.Payload = []byte("gone")
	sub = t.subscriber(2, k.Will.Topic)
	return t.connect(k), sub
}

// will checks that the server publishes the will when the connection breaks [MQTT-3.1.2-8].
func will(t *trial) {
	for q := range t.qos(2) + 1 {
		c, sub := t.watchWill(packet.Connect{CleanStart: true, Will: &packet.Will{Message: packet.Message{QoS: q}}})
		sub.expectSilence("the will arrived while the client was connected")
		c.abort()
		got := sub.expect("gone").QoS()
		t.require(got == q, "the will arrived with QoS %d, not %d", got, q)
		sub.close()
	}
}

// willDiscarded checks that a normal DISCONNECT discards the will [MQTT-3.14.4-3].
func willDiscarded(t *trial) {
	c, sub := t.watchWill(packet.Connect{CleanStart: true, Will: new(packet.Will)})
	c.send(&packet.Disconnect{})
	c.abort()
	sub.expectSilence("the will arrived after a DISCONNECT")
}

// willDisconnect checks that the server publishes the will if the DISCONNECT asks for it.
func willDisconnect(t *trial) {
	t.needV5()
	c, sub := t.watchWill(packet.Connect{CleanStart: true, Will: new(packet.Will)})
	c.send(&packet.Disconnect{Code: packet.DisconnectWithWillMessage})
	c.abort()
	sub.expect("gone")
}

// willRetained checks that a retained will is stored [MQTT-3.1.2-15].
func willRetained(t *trial) {
	t.needRetain()
	c, sub := t.watchWill(packet.Connect{CleanStart: true, Will: &packet.Will{Message: packet.Message{QoS: t.qos(1), Retain: true}}})
	c.abort()
	sub.expect("gone")
	t.expectRetained(t.topic("will"), "gone")
}

// willDelay checks that reconnecting within the will delay cancels the will, and that the will is otherwise published
// after the delay [MQTT-3.1.3-9].
func willDelay(t *trial) {
	t.needV5()
	const delay = 2
	k := packet.Connect{ClientID: t.id(), SessionExpiry: sessionExpiry, Will: &packet.Will{Delay: delay}}
	c, sub := t.watchWill(k)
	if s := c.raw.Connack.SessionExpiry; s != nil && *s < delay {
		t.conclude(Absent, "the server expires sessions after %d s", *s)
	}
	c.abort()
	sub.expectSilence("the will arrived without its delay")
	c = t.connect(k)
	t.require(c.sessionPresent(), "no session present after reconnecting")
	t.sleep(delay*time.Second + t.o.Quiet)
	sub.expectSilence("the will arrived although the client reconnected in time")

	began := time.Now()
	c.abort()
	sub.raw.Timeout = delay*time.Second + t.o.Patience
	sub.expect("gone")
	took := time.Since(began)
	// A server that counts whole seconds may be up to a second early.
	t.require(took >= (delay-1)*time.Second, "the will arrived after %s, but its delay is %d s", short(took), delay)
	t.setDetail("after %s, the delay is %d s", short(took), delay)
	t.value("ms", millis(took))
}
