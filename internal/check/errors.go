package check

import (
	"context"
	"errors"
	"fmt"

	"github.com/myelin-mqtt/myelin/internal/raw"
	"github.com/myelin-mqtt/myelin/packet"
)

// violation is a protocol violation by the client. If it concerns the first packet, it gets a connection without a
// CONNECT.
type violation struct {
	what string
	on5  bool // 5.0 only
	raw  bool
	do   func(ctx context.Context, t *trial, c *raw.Conn) error
}

// bad returns a check for a violation: the server must close the connection [MQTT-4.13.1-1] and continue to serve
// others.
func bad(m func() violation) func(context.Context, *trial) error {
	return func(ctx context.Context, t *trial) error {
		m := m()
		if m.on5 && t.version < packet.V5 {
			return t.v5()
		}
		connect := t.clean
		if m.raw {
			connect = func(ctx context.Context) (*raw.Conn, error) { return t.Open(ctx, t.version) }
		}
		c, err := connect(ctx)
		if err != nil {
			return err
		}
		if err := m.do(ctx, t, c); err != nil {
			return err
		}
		end, err := c.AwaitClose(ctx, m.what)
		if err != nil {
			return err
		}
		t.setDetail("%s", end.How())
		other, err := t.clean(ctx)
		if err != nil {
			return fmt.Errorf("after %s: %w", m.what, err)
		}
		return other.Ping(ctx)
	}
}

// send returns a violation that sends the given bytes.
func (m violation) send(b func(t *trial, v packet.Version) []byte) violation {
	m.do = func(ctx context.Context, t *trial, c *raw.Conn) error { return c.Write(ctx, b(t, c.Version)) }
	return m
}

// secondConnect [MQTT-3.1.0-2].
func secondConnect() violation {
	return violation{what: "a second CONNECT"}.send(func(t *trial, v packet.Version) []byte {
		k := packet.Connect{ClientID: t.id(), CleanStart: true, RequestProblemInfo: true}
		return k.Append(nil, v)
	})
}

// noConnect [MQTT-3.1.0-1].
func noConnect() violation {
	return violation{what: "PINGREQ as the first packet", raw: true}.send(func(_ *trial, v packet.Version) []byte {
		return new(packet.Pingreq).Append(nil, v)
	})
}

// firstConnect sends a CONNECT modified by change, which gets the bytes after the fixed header.
func firstConnect(what string, change func([]byte)) violation {
	m := violation{what: what, raw: true}
	m.do = func(ctx context.Context, t *trial, c *raw.Conn) error {
		k := packet.Connect{ClientID: t.id(), CleanStart: true, KeepAlive: 60, RequestProblemInfo: true}
		b := k.Append(nil, c.Version)
		_, hdr, err := packet.Frame(b, 0)
		if err != nil {
			return err
		}
		change(b[hdr:])
		if err := c.Write(ctx, b); err != nil {
			return err
		}
		// A CONNACK that refuses may come first.
		err = c.ReadConnack(ctx)
		if _, ended := errors.AsType[*raw.EndError](err); ended {
			return nil
		}
		if err == nil && !c.Connack.Code.Failed() {
			return broken("%s: accepted", what)
		}
		return err
	}
	return m
}

// protocolName [MQTT-3.1.2-1].
func protocolName() violation {
	return firstConnect("protocol name MQTZ", func(b []byte) { b[5] = 'Z' })
}

// connectFlag [MQTT-3.1.2-3].
func connectFlag() violation {
	return firstConnect("the reserved flag of CONNECT", func(b []byte) { b[2+len(b[2:2+int(b[1])])+1] |= 1 })
}

// reservedFlags [MQTT-3.8.1-1].
func reservedFlags() violation {
	return violation{what: "SUBSCRIBE with flags 0"}.send(func(t *trial, v packet.Version) []byte {
		s := packet.Subscribe{ID: 1, Filters: []packet.Subscription{{Filter: t.topic("t")}}}
		b := s.Append(nil, v)
		b[0] &= 0xF0
		return b
	})
}

// qos3 [MQTT-3.3.1-4].
func qos3() violation {
	return violation{what: "PUBLISH with QoS 3"}.send(func(t *trial, v packet.Version) []byte {
		b := publishOf(t.topic("t"), v, 1)
		b[0] |= 6
		return b
	})
}

// packetID0 [MQTT-2.2.1-3].
func packetID0() violation {
	return violation{what: "packet identifier 0"}.send(func(t *trial, v packet.Version) []byte {
		return publishOf(t.topic("t"), v, 0)
	})
}

// noFilter [MQTT-3.8.3-2].
func noFilter() violation {
	return violation{what: "SUBSCRIBE without a filter"}.send(func(_ *trial, v packet.Version) []byte {
		return (&packet.Subscribe{ID: 1}).Append(nil, v)
	})
}

// nullCharacter [MQTT-1.5.4-2].
func nullCharacter() violation {
	return violation{what: "U+0000 in a topic name"}.send(func(t *trial, v packet.Version) []byte {
		return publishOf(t.topic("a\x00b"), v, 1)
	})
}

// unknownAlias uses an undefined topic alias, or one above the maximum if the server allows none.
func unknownAlias() violation {
	m := violation{what: "an undefined topic alias", on5: true}
	return m.send(func(*trial, packet.Version) []byte {
		return publishRaw("", []byte{3, byte(packet.PropTopicAlias), 0, 1}, 1)
	})
}

// publishOf returns a PUBLISH of QoS 1, which may be invalid.
func publishOf(topic string, v packet.Version, id uint16) []byte {
	if v < packet.V5 {
		return publishRaw(topic, nil, id)
	}
	return publishRaw(topic, []byte{0}, id)
}

// publishRaw encodes a PUBLISH of QoS 1 by hand, because package packet creates only valid ones.
func publishRaw(topic string, props []byte, id uint16) []byte {
	body := append([]byte{byte(len(topic) >> 8), byte(len(topic))}, topic...)
	body = append(append(body, byte(id>>8), byte(id)), props...)
	body = append(body, "payload"...)
	b := []byte{byte(packet.PUBLISH)<<4 | 2}
	n := len(body)
	for ; n >= 0x80; n >>= 7 {
		b = append(b, byte(n)|0x80)
	}
	return append(append(b, byte(n)), body...)
}

// topicWildcard publishes to a topic with a wildcard. The server must close the connection or refuse the message,
// and not deliver it [MQTT-3.3.2-2].
func topicWildcard(ctx context.Context, t *trial) error {
	_, sub, err := t.two(ctx, 0, t.topic("#"))
	if err != nil {
		return err
	}
	for _, name := range []string{"a/#", "+"} {
		c, err := t.clean(ctx)
		if err != nil {
			return err
		}
		const id = 1
		if err := c.Write(ctx, publishOf(t.topic(name), c.Version, id)); err != nil {
			return err
		}
		a, err := c.AwaitAck(ctx, packet.PUBACK, id)
		end, ended := errors.AsType[*raw.EndError](err)
		switch {
		case ended:
			t.setDetail("%s", end.How())
		case err != nil:
			return err
		case !a.Code.Failed():
			return broken("PUBLISH to %q: PUBACK %v", t.topic(name), a.Code)
		default:
			t.setDetail("PUBACK %v", a.Code)
		}
	}
	return sub.ExpectSilence(ctx, "the message was delivered")
}

// filterInvalid subscribes with an invalid filter. The server must close the connection or refuse it [MQTT-4.7.1-1]
// [MQTT-4.7.1-2].
func filterInvalid(ctx context.Context, t *trial) error {
	for _, name := range []string{"#/a", "a#", "a+/b"} {
		c, err := t.clean(ctx)
		if err != nil {
			return err
		}
		a, err := c.TrySubscribe(ctx, packet.Subscribe{Filters: []packet.Subscription{{Filter: t.topic(name)}}})
		end, ended := errors.AsType[*raw.EndError](err)
		switch {
		case ended:
			t.setDetail("%s", end.How())
		case err != nil:
			return err
		case !a.Codes[0].Failed():
			return broken("SUBSCRIBE to %q: %v", t.topic(name), a.Codes[0])
		default:
			t.setDetail("SUBACK %v", a.Codes[0])
		}
	}
	return nil
}
