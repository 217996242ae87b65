package check

import (
	"context"
	"fmt"
	"time"

	"github.com/myelin-mqtt/myelin/internal/clock"
	"github.com/myelin-mqtt/myelin/internal/raw"
	"github.com/myelin-mqtt/myelin/packet"
)

// waiting creates a durable session with a QoS 2 subscription, and a publisher.
func (t *trial) waiting(ctx context.Context) (sub, pub *raw.Conn, err error) {
	if t.qos(1) == 0 {
		return nil, nil, absent("CONNACK has Maximum QoS 0")
	}
	if sub, err = t.keep(ctx, t.id()); err != nil {
		return nil, nil, err
	}
	if _, err = sub.Subscribe(ctx, 2, t.topic("t")); err != nil {
		return nil, nil, err
	}
	pub, err = t.clean(ctx)
	return sub, pub, err
}

// sessionResume reconnects and expects the messages published in the meantime [MQTT-4.5.0-1].
func sessionResume(ctx context.Context, t *trial) error {
	sub, pub, err := t.waiting(ctx)
	if err != nil {
		return err
	}
	sub.Close(ctx)
	for i := range 10 {
		m := &packet.Message{Topic: t.topic("t"), Payload: fmt.Append(nil, i), QoS: min(packet.QoS(1+i%2), t.qos(2))}
		if err := pub.Publish(ctx, m); err != nil {
			return err
		}
	}
	if sub, err = t.resume(ctx, sub.ID); err != nil {
		return err
	}
	got := map[string]bool{}
	for range 10 { // order is guaranteed only within one QoS
		m, err := sub.Receive(ctx)
		if err != nil {
			return fmt.Errorf("after %d of 10 messages: %w", len(got), err)
		}
		if got[string(m.Payload())] {
			return broken("message %.20s came twice", m.Payload())
		}
		got[string(m.Payload())] = true
	}
	return sub.ExpectSilence(ctx, "more messages than were published")
}

// sessionResend disconnects without acknowledging a message and reconnects [MQTT-4.4.0-1].
func sessionResend(ctx context.Context, t *trial) error {
	sub, pub, err := t.waiting(ctx)
	if err != nil {
		return err
	}
	for q := packet.AtLeastOnce; q <= t.qos(2); q++ {
		payload := fmt.Sprintf("at %d", q)
		if err := pub.Publish(ctx, &packet.Message{Topic: t.topic("t"), Payload: []byte(payload), QoS: q}); err != nil {
			return err
		}
		first, err := sub.NextMessage(ctx)
		if err != nil {
			return err
		}
		sub.Abort()
		if sub, err = t.resume(ctx, sub.ID); err != nil {
			return err
		}
		again, err := sub.Expect(ctx, payload)
		if err != nil {
			return err
		}
		switch {
		case again.ID != first.ID:
			return broken("QoS %d comes again with packet identifier %d, not %d", q, again.ID, first.ID)
		case !again.Dup(): // [MQTT-3.3.1-1]
			return broken("QoS %d comes again without DUP", q)
		case again.QoS() != q:
			return broken("QoS %d comes again as QoS %d", q, again.QoS())
		}
	}
	return sub.ExpectSilence(ctx, "everything was acknowledged")
}

// sessionRelease disconnects between PUBREL and PUBCOMP.
func sessionRelease(ctx context.Context, t *trial) error {
	if t.qos(2) < 2 {
		return absent("CONNACK has Maximum QoS %d", t.qos(2))
	}
	sub, pub, err := t.waiting(ctx)
	if err != nil {
		return err
	}
	if err := pub.Publish(ctx, &packet.Message{Topic: t.topic("t"), Payload: []byte("m"), QoS: 2}); err != nil {
		return err
	}
	m, err := sub.NextMessage(ctx)
	if err != nil {
		return err
	}
	if err := sub.Write(ctx, packet.AppendAck(nil, packet.PUBREC, sub.Version, m.ID, packet.Success)); err != nil {
		return err
	}
	if _, err := sub.AwaitAck(ctx, packet.PUBREL, m.ID); err != nil {
		return err
	}
	sub.Abort()
	if sub, err = t.resume(ctx, sub.ID); err != nil {
		return err
	}
	if _, err := sub.AwaitAck(ctx, packet.PUBREL, m.ID); err != nil {
		return fmt.Errorf("after coming back: %w", err)
	}
	if err := sub.Write(ctx, packet.AppendAck(nil, packet.PUBCOMP, sub.Version, m.ID, packet.Success)); err != nil {
		return err
	}
	return sub.ExpectSilence(ctx, "a message comes again after its PUBREC") // [MQTT-4.3.3-6]
}

// sessionReceive disconnects as sender between PUBREC and PUBREL [MQTT-4.3.3-10].
func sessionReceive(ctx context.Context, t *trial) error {
	if t.qos(2) < 2 {
		return absent("CONNACK has Maximum QoS %d", t.qos(2))
	}
	sub, err := t.clean(ctx)
	if err != nil {
		return err
	}
	if _, err := sub.Subscribe(ctx, 2, t.topic("t")); err != nil {
		return err
	}
	pub, err := t.keep(ctx, t.id())
	if err != nil {
		return err
	}
	m := &packet.Message{Topic: t.topic("t"), Payload: []byte("m"), QoS: 2}
	id, err := pub.SendPublish(ctx, m)
	if err != nil {
		return err
	}
	if _, err := pub.AwaitAck(ctx, packet.PUBREC, id); err != nil {
		return err
	}
	pub.Abort()
	if pub, err = t.resume(ctx, pub.ID); err != nil {
		return err
	}
	b, err := pub.Encode(m, packet.PublishOpts{ID: id, Dup: true})
	if err != nil {
		return err
	}
	if err := pub.Write(ctx, b); err != nil {
		return err
	}
	a, err := pub.AwaitAck(ctx, packet.PUBREC, id)
	if err != nil {
		return err
	}
	if a.Code.Failed() {
		return &raw.RefusedError{Packet: packet.PUBREC, Code: a.Code, Reason: a.ReasonString}
	}
	if err := pub.Release(ctx, id); err != nil {
		return err
	}
	if _, err := sub.Expect(ctx, "m"); err != nil {
		return err
	}
	return sub.ExpectSilence(ctx, "a message of QoS 2 arrives twice")
}

// sessionExpires reconnects before and after the expiry interval [MQTT-4.1.0-2], and changes the interval with
// DISCONNECT.
func sessionExpires(ctx context.Context, t *trial) error {
	if err := t.v5(); err != nil {
		return err
	}
	const seconds = 2
	id := t.id()
	k := packet.Connect{ClientID: id, SessionExpiry: seconds}
	c, err := t.Connect(ctx, k)
	if err != nil {
		return err
	}
	if s := c.Connack.SessionExpiry; s != nil {
		return skipped("the server grants %d s instead of %d s", *s, seconds)
	}
	c.Close(ctx)
	if c, err = t.Connect(ctx, k); err != nil {
		return err
	}
	if !c.Connack.SessionPresent {
		return broken("no session present within its interval")
	}
	c.Close(ctx)
	// A server may check for expired sessions only periodically.
	for late := time.Duration(1); ; late *= 2 {
		if err := clock.Sleep(ctx, (seconds+late)*time.Second); err != nil {
			return err
		}
		if c, err = t.Connect(ctx, k); err != nil {
			return err
		}
		if !c.Connack.SessionPresent {
			break
		}
		if c.Close(ctx); late == 4 {
			return broken("session present %d s after an interval of %d s", late, seconds)
		}
		t.also("still there %d s after an interval of %d s", late, seconds)
	}
	if err := c.Send(ctx, &packet.Disconnect{HasSessionExpiry: true}); err != nil {
		return err
	}
	_, _ = c.AwaitClose(ctx, "DISCONNECT") // otherwise the next CONNECT may overtake it; another check tests the end
	c.Abort()
	if c, err = t.Connect(ctx, k); err != nil {
		return err
	}
	if c.Connack.SessionPresent {
		return broken("session present after a DISCONNECT with Session Expiry Interval 0")
	}
	return nil
}

// sessionEnd checks that a session without expiry ends with its connection [MQTT-3.2.2-3].
func sessionEnd(ctx context.Context, t *trial) error {
	id := t.id()
	c, err := t.Connect(ctx, packet.Connect{ClientID: id, CleanStart: true})
	if err != nil {
		return err
	}
	if _, err := c.Subscribe(ctx, t.qos(1), t.topic("t")); err != nil {
		return err
	}
	c.Abort()
	// The server notices the closed connection a moment later.
	if err := clock.Sleep(ctx, t.o.Quiet); err != nil {
		return err
	}
	if c, err = t.Connect(ctx, packet.Connect{ClientID: id}); err != nil {
		return err
	}
	if c.Connack.SessionPresent {
		return broken("session present")
	}
	pub, err := t.clean(ctx)
	if err != nil {
		return err
	}
	if err := pub.Publish(ctx, &packet.Message{Topic: t.topic("t"), Payload: []byte("m"), QoS: t.qos(1)}); err != nil {
		return err
	}
	return c.ExpectSilence(ctx, "the subscription is still there")
}

// cleanStart checks that Clean Start discards a durable session [MQTT-3.1.2-4].
func cleanStart(ctx context.Context, t *trial) error {
	sub, pub, err := t.waiting(ctx)
	if err != nil {
		return err
	}
	sub.Close(ctx)
	if err := pub.Publish(ctx, &packet.Message{Topic: t.topic("t"), Payload: []byte("before"), QoS: 1}); err != nil {
		return err
	}
	k := t.durable(sub.ID)
	k.CleanStart = true
	if sub, err = t.Connect(ctx, k); err != nil {
		return err
	}
	if sub.Connack.SessionPresent { // [MQTT-3.2.2-2]
		return broken("session present with clean start")
	}
	if err := pub.Publish(ctx, &packet.Message{Topic: t.topic("t"), Payload: []byte("after"), QoS: 1}); err != nil {
		return err
	}
	return sub.ExpectSilence(ctx, "the old session is still there")
}
