package check

import (
	"context"
	"time"

	"github.com/myelin-mqtt/myelin/internal/clock"
	"github.com/myelin-mqtt/myelin/internal/raw"
	"github.com/myelin-mqtt/myelin/packet"
)

// watchWill creates a client with a will, and a subscriber for it.
func (t *trial) watchWill(ctx context.Context, k packet.Connect) (c, sub *raw.Conn, err error) {
	if sub, err = t.clean(ctx); err != nil {
		return nil, nil, err
	}
	k.Will.Topic, k.Will.Payload = t.topic("will"), []byte("gone")
	if _, err = sub.Subscribe(ctx, 2, k.Will.Topic); err != nil {
		return nil, nil, err
	}
	c, err = t.Connect(ctx, k)
	return c, sub, err
}

// will interrupts the connection [MQTT-3.1.2-8].
func will(ctx context.Context, t *trial) error {
	for q := range t.qos(2) + 1 {
		c, sub, err := t.watchWill(ctx, packet.Connect{CleanStart: true, Will: &packet.Will{Message: packet.Message{QoS: q}}})
		if err != nil {
			return err
		}
		if err := sub.ExpectSilence(ctx, "the will arrives while the client is connected"); err != nil {
			return err
		}
		c.Abort()
		m, err := sub.Expect(ctx, "gone")
		if err != nil {
			return err
		}
		if m.QoS() != q {
			return broken("the will comes with QoS %d, not %d", m.QoS(), q)
		}
		sub.Close(ctx)
	}
	return nil
}

// willDiscarded disconnects normally [MQTT-3.14.4-3].
func willDiscarded(ctx context.Context, t *trial) error {
	c, sub, err := t.watchWill(ctx, packet.Connect{CleanStart: true, Will: new(packet.Will)})
	if err != nil {
		return err
	}
	if err := c.DisconnectWith(ctx, &packet.Disconnect{}); err != nil {
		return err
	}
	return sub.ExpectSilence(ctx, "the will comes after a DISCONNECT")
}

// willDisconnect disconnects with the reason code that requests the will.
func willDisconnect(ctx context.Context, t *trial) error {
	if err := t.v5(); err != nil {
		return err
	}
	c, sub, err := t.watchWill(ctx, packet.Connect{CleanStart: true, Will: new(packet.Will)})
	if err != nil {
		return err
	}
	if err := c.DisconnectWith(ctx, &packet.Disconnect{Code: packet.DisconnectWithWillMessage}); err != nil {
		return err
	}
	_, err = sub.Expect(ctx, "gone")
	return err
}

// willRetained checks that a retained will is stored [MQTT-3.1.2-15].
func willRetained(ctx context.Context, t *trial) error {
	if err := t.canRetain(); err != nil {
		return err
	}
	c, sub, err := t.watchWill(ctx,
		packet.Connect{CleanStart: true, Will: &packet.Will{Message: packet.Message{QoS: t.qos(1), Retain: true}}})
	if err != nil {
		return err
	}
	c.Abort()
	if _, err := sub.Expect(ctx, "gone"); err != nil {
		return err
	}
	return t.shows(ctx, t.topic("will"), "gone")
}

// willDelay reconnects before the will delay has passed, and then does not [MQTT-3.1.3-9].
func willDelay(ctx context.Context, t *trial) error {
	if err := t.v5(); err != nil {
		return err
	}
	const delay = 2
	k := packet.Connect{ClientID: t.id(), SessionExpiry: sessionExpiry, Will: &packet.Will{Delay: delay}}
	c, sub, err := t.watchWill(ctx, k)
	if err != nil {
		return err
	}
	if s := c.Connack.SessionExpiry; s != nil && *s < delay {
		return absent("the server ends sessions after %d s", *s)
	}
	c.Abort()
	if err := sub.ExpectSilence(ctx, "the will comes without its delay"); err != nil {
		return err
	}
	if c, err = t.Connect(ctx, k); err != nil {
		return err
	}
	if !c.Connack.SessionPresent {
		return broken("no session present after coming back")
	}
	if err := clock.Sleep(ctx, delay*time.Second+t.o.Quiet); err != nil {
		return err
	}
	if err := sub.ExpectSilence(ctx, "the will comes although the client was back in time"); err != nil {
		return err
	}
	began := time.Now()
	c.Abort()
	sub.Timeout = delay*time.Second + t.o.Patience
	if _, err := sub.Expect(ctx, "gone"); err != nil {
		return err
	}
	took := time.Since(began)
	// A server that counts whole seconds may be up to a second early.
	if took < (delay-1)*time.Second {
		return broken("the will comes after %s, its delay is %d s", short(took), delay)
	}
	t.setDetail("after %s, the delay is %d s", short(took), delay)
	t.value("ms", millis(took))
	return nil
}
