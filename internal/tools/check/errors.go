package check

import (
	"encoding/binary"
	"errors"

	"github.com/myelin-mqtt/myelin/internal/dial/raw"
	"github.com/myelin-mqtt/myelin/packet"
)

// violate sends a packet that violates the protocol, after a valid CONNECT.
func violate(t *trial, what string, b []byte) {
	c := t.clean()
	c.write(b)
	expectDisconnect(t, c, what)
}

// expectDisconnect checks that the server closes c after a protocol violation [MQTT-4.13.1-1], and still serves other
// clients.
func expectDisconnect(t *trial, c *conn, what string) {
	t.setDetail("%s", c.awaitClose(what).How())
	var other *conn
	t.during("after "+what, func() { other = t.clean() })
	other.ping()
}

// secondConnect checks that a second CONNECT closes the connection [MQTT-3.1.0-2].
func secondConnect(t *trial) {
	k := packet.Connect{ClientID: t.id(), CleanStart: true, RequestProblemInfo: true}
	violate(t, "a second CONNECT", k.Append(nil, t.version))
}

// noConnect checks that the server closes a connection whose first packet is not CONNECT [MQTT-3.1.0-1].
func noConnect(t *trial) {
	c := t.open(t.version)
	c.send(&packet.Pingreq{})
	expectDisconnect(t, c, "PINGREQ as the first packet")
}

// firstConnect checks that an invalid CONNECT closes the connection. The callback makes the packet invalid by
// corrupting the bytes after the fixed header.
func firstConnect(t *trial, what string, change func([]byte)) {
	c, _ := refusedConnect(t, t.version, what, change)
	expectDisconnect(t, c, what)
}

// protocolName checks that the server rejects a CONNECT with a wrong protocol name [MQTT-3.1.2-1].
func protocolName(t *trial) {
	firstConnect(t, "protocol name MQTZ", func(b []byte) { b[5] = 'Z' })
}

// connectFlag checks that the server rejects a CONNECT with the reserved flag set [MQTT-3.1.2-3].
func connectFlag(t *trial) {
	firstConnect(t, "the reserved flag of CONNECT", func(b []byte) { b[2+int(b[1])+1] |= 1 }) // after the name and the level
}

// reservedFlags checks that the server rejects a SUBSCRIBE with wrong flags in its fixed header [MQTT-3.8.1-1].
func reservedFlags(t *trial) {
	s := packet.Subscribe{ID: 1, Filters: []packet.Subscription{{Filter: t.topic("t")}}}
	b := s.Append(nil, t.version)
	b[0] &= 0xF0
	violate(t, "SUBSCRIBE with flags 0", b)
}

// qos3 checks that the server rejects a PUBLISH with QoS 3 [MQTT-3.3.1-4].
func qos3(t *trial) {
	b := publishOf(t.topic("t"), t.version, 1)
	b[0] |= 6
	violate(t, "PUBLISH with QoS 3", b)
}

// packetID0 checks that the server rejects a PUBLISH with packet identifier 0 [MQTT-2.2.1-3].
func packetID0(t *trial) {
	violate(t, "packet identifier 0", publishOf(t.topic("t"), t.version, 0))
}

// noFilter checks that the server rejects a SUBSCRIBE without a topic filter [MQTT-3.8.3-2].
func noFilter(t *trial) {
	violate(t, "SUBSCRIBE without a filter", (&packet.Subscribe{ID: 1}).Append(nil, t.version))
}

// nullCharacter checks that the server rejects a topic name that contains U+0000 [MQTT-1.5.4-2].
func nullCharacter(t *trial) {
	violate(t, "U+0000 in a topic name", publishOf(t.topic("a\x00b"), t.version, 1))
}

// unknownAlias checks that the server rejects a topic alias that was never defined. The check also applies to a server
// that allows no aliases, since that server must reject every alias.
func unknownAlias(t *trial) {
	t.needV5()
	violate(t, "an undefined topic alias", publishRaw("", []byte{3, byte(packet.PropTopicAlias), 0, 1}, 1))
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
	header := binary.AppendUvarint([]byte{byte(packet.PUBLISH)<<4 | 2}, uint64(len(body)))
	return append(header, body...)
}

// topicWildcard publishes to a topic with a wildcard. The server must close the connection or refuse the message,
// and not deliver it [MQTT-3.3.2-2].
func topicWildcard(t *trial) {
	sub := t.subscriber(0, t.topic("#"))
	for _, name := range []string{"a/#", "+"} {
		const id = 1
		c := t.clean()
		c.write(publishOf(t.topic(name), t.version, id))
		var a *packet.Ack
		if end := t.mayClose(func() { a = c.awaitAck(packet.PUBACK, id) }); end != nil {
			t.setDetail("%s", end.How())
		} else {
			t.require(a.Code.Failed(), "PUBLISH to %q: PUBACK %v", t.topic(name), a.Code)
			t.setDetail("PUBACK %v", a.Code)
		}
	}
	sub.expectSilence("the message was delivered")
}

// filterInvalid subscribes with an invalid filter. The server must close the connection or refuse it [MQTT-4.7.1-1]
// [MQTT-4.7.1-2].
func filterInvalid(t *trial) {
	for _, name := range []string{"#/a", "a#", "a+/b"} {
		c := t.clean()
		err := t.try(func() {
			granted := c.subscribe(0, t.topic(name))
			t.conclude(Broken, "SUBSCRIBE to %q: %v", t.topic(name), packet.Reason(granted))
		})
		if end, ok := errors.AsType[*raw.EndError](err); ok {
			t.setDetail("%s", end.How())
		} else if refusal, ok := errors.AsType[*raw.RefusedError](err); ok {
			t.setDetail("SUBACK %v", refusal.Code)
		} else {
			t.fail(err)
		}
	}
}
