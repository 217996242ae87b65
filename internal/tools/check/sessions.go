package check

import (
	"fmt"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// sessionExpiry is the expiry interval of the checks' sessions, in seconds. It limits how long they remain if cleanup
// fails.
const sessionExpiry = 300

// durable connects with a new session that outlives its connection.
func (t *trial) durable() *conn {
	c := t.connect(packet.Connect{SessionExpiry: sessionExpiry})
	t.require(!c.sessionPresent(), "a session is present for a client ID that was never used")
	if valueOr(c.raw.Connack.SessionExpiry, sessionExpiry) == 0 {
		t.conclude(Absent, "no session outlives its connection: CONNACK has Session Expiry Interval 0")
	}
	return c
}

// resume reconnects to the session of old, which must still exist.
func (t *trial) resume(old *conn) *conn {
	c := t.connect(packet.Connect{ClientID: old.raw.ID, SessionExpiry: sessionExpiry})
	t.require(c.sessionPresent() || t.version == packet.V31, "no session present after reconnecting") // 3.1 has no such flag
	return c
}

func (c *conn) sessionPresent() bool { return c.raw.Connack.SessionPresent }

// durablePair returns a publisher, and a durable session with a QoS 2 subscription.
func (t *trial) durablePair() (pub, sub *conn) {
	t.needQoS(1)
	sub = t.durable()
	sub.subscribe(2, t.topic("t"))
	return t.clean(), sub
}

// sessionResume reconnects and expects the messages published in the meantime [MQTT-4.5.0-1].
func sessionResume(t *trial) {
	pub, sub := t.durablePair()
	sub.close()
	for i := range 10 {
		pub.publish(message(t.qos(packet.QoS(1+i%2)), t.topic("t"), fmt.Sprint(i)))
	}
	sub = t.resume(sub)
	got := map[string]bool{}
	for i := range 10 { // order is guaranteed only within one QoS
		var payload string
		t.during(fmt.Sprintf("after %d of 10 messages", i), func() { payload = string(sub.receive().Payload()) })
		t.require(!got[payload], "message %.20s arrived twice", payload)
		got[payload] = true
	}
	sub.expectSilence("more messages than were published")
}

// sessionResend checks that the server resends an unacknowledged message after a reconnect [MQTT-4.4.0-1].
func sessionResend(t *trial) {
	pub, sub := t.durablePair()
	for q := packet.AtLeastOnce; q <= t.qos(2); q++ {
		payload := fmt.Sprintf("at %d", q)
		pub.publish(message(q, t.topic("t"), payload))
		first := sub.nextMessage()
		sub.abort()
		sub = t.resume(sub)
		again := sub.expect(payload)
		t.require(again.ID == first.ID, "QoS %d was redelivered with packet identifier %d, not %d", q, again.ID, first.ID)
		t.require(again.Dup(), "QoS %d was redelivered without DUP", q) // [MQTT-3.3.1-1]
		t.require(again.QoS() == q, "QoS %d was redelivered as QoS %d", q, again.QoS())
	}
	sub.expectSilence("everything was acknowledged")
}

// sessionRelease checks that the server resends PUBREL if the subscriber disconnects before sending PUBCOMP.
func sessionRelease(t *trial) {
	t.needQoS(2)
	pub, sub := t.durablePair()
	pub.publish(message(2, t.topic("t"), "m"))
	id := sub.nextMessage().ID
	sub.write(packet.AppendAck(nil, packet.PUBREC, t.version, id, packet.Success))
	sub.awaitAck(packet.PUBREL, id)
	sub.abort()

	sub = t.resume(sub)
	t.during("after reconnecting", func() { sub.awaitAck(packet.PUBREL, id) })
	sub.write(packet.AppendAck(nil, packet.PUBCOMP, t.version, id, packet.Success))
	sub.expectSilence("a message was redelivered after its PUBREC") // [MQTT-4.3.3-6]
}

// sessionReceive checks that a QoS 2 message arrives once if its publisher reconnects between PUBREC and PUBREL
// [MQTT-4.3.3-10].
func sessionReceive(t *trial) {
	t.needQoS(2)
	m := message(2, t.topic("t"), "m")
	sub := t.subscriber(2, m.Topic)
	pub := t.durable()
	id := pub.sendPublish(m, packet.PublishOpts{})
	pub.awaitAck(packet.PUBREC, id)
	pub.abort()

	pub = t.resume(pub)
	pub.sendPublish(m, packet.PublishOpts{ID: id, Dup: true})
	pub.complete(2, id)
	sub.expect("m")
	sub.expectSilence("a QoS 2 message arrived twice")
}

// sessionExpires checks that a session survives within its expiry interval and is gone afterwards [MQTT-4.1.0-2]. It
// also checks that a DISCONNECT can change the interval.
func sessionExpires(t *trial) {
	t.needV5()
	const seconds = 2
	k := packet.Connect{ClientID: t.id(), SessionExpiry: seconds}
	c := t.connect(k)
	if s := c.raw.Connack.SessionExpiry; s != nil {
		t.conclude(Skipped, "the server grants %d s instead of %d s", *s, seconds)
	}
	c.close()
	c = t.connect(k)
	t.require(c.sessionPresent(), "no session present within its interval")
	c.close()
	// A server may check for expired sessions only periodically.
	for late := time.Duration(1); t.ok(); late *= 2 {
		t.sleep((seconds + late) * time.Second)
		if c = t.connect(k); !c.sessionPresent() {
			break
		}
		c.close()
		t.require(late < 4, "session present %d s after an interval of %d s", late, seconds)
		t.also("still present %d s after an interval of %d s", late, seconds)
	}
	c.leave(&packet.Disconnect{HasSessionExpiry: true})
	t.require(!t.connect(k).sessionPresent(), "session present after a DISCONNECT with Session Expiry Interval 0")
}

// sessionEnd checks that a session with an expiry interval of 0 ends with its connection [MQTT-3.2.2-3].
func sessionEnd(t *trial) {
	c := t.subscriber(t.qos(1), t.topic("t"))
	c.abort()
	t.sleep(t.o.Quiet) // the server notices the closed connection a moment later
	c = t.connect(packet.Connect{ClientID: c.raw.ID})
	t.require(!c.sessionPresent(), "session present")
	t.clean().publish(message(t.qos(1), t.topic("t"), "m"))
	c.expectSilence("the subscription still exists")
}

// cleanStart checks that Clean Start discards a durable session [MQTT-3.1.2-4].
func cleanStart(t *trial) {
	pub, sub := t.durablePair()
	sub.close()
	pub.publish(message(1, t.topic("t"), "before"))
	sub = t.connect(packet.Connect{ClientID: sub.raw.ID, SessionExpiry: sessionExpiry, CleanStart: true})
	t.require(!sub.sessionPresent(), "session present with clean start") // [MQTT-3.2.2-2]
	pub.publish(message(1, t.topic("t"), "after"))
	sub.expectSilence("the old session still exists")
}
