// Package quirk decodes and interprets the acknowledgements with which widely used brokers violate the standard. The
// client, bridges and probes tolerate them. The broker and the commands that check conformance use package packet
// alone.
package quirk

import (
	"bytes"

	"github.com/myelin-mqtt/myelin/packet"
)

// Parse is like packet.Parse, but also accepts the packets that Ack accepts.
func Parse(b []byte, maxPacket int, v packet.Version) (packet.Packet, int, error) {
	p, n, err := packet.Parse(b, maxPacket, v)
	if err == nil {
		return p, n, nil
	}
	if size, hdr, bad := packet.Frame(b, maxPacket); bad == nil && size > 0 {
		if a := Ack(b[:size], hdr, v); a != nil {
			return a, size, nil
		}
	}
	return p, n, err
}

// Ack decodes an acknowledgement whose only fault is a tolerated reason code, and replaces that code with its meaning.
// It returns nil for any other packet. b must be exactly one packet, with a fixed header of hdr bytes.
func Ack(b []byte, hdr int, v packet.Version) *packet.Ack {
	at := hdr + 2 // the reason code follows the packet identifier
	if len(b) <= at {
		return nil
	}
	code, ok := meaning(packet.FrameType(b), packet.Reason(b[at]))
	if !ok {
		return nil
	}
	valid := bytes.Clone(b)
	valid[at] = byte(packet.Success)
	a := new(packet.Ack)
	if a.Parse(valid, hdr, v) != nil {
		return nil
	}
	a.Code = code
	return a
}

// AwaitsRelease reports whether an acknowledgement of type t means that the broker already has a QoS 2 message with
// that packet identifier, and waits for its PUBREL.
//
// FlashMQ 1.26 and mochi-mqtt answer a resent message in this way. By the standard, the code is a refusal that ends the
// handshake [MQTT-4.4.0-2] and frees the identifier [MQTT-4.3.3-9], but these brokers keep the identifier.
func AwaitsRelease(t packet.Type, code packet.Reason) bool {
	return t == packet.PUBREC && code == packet.PacketIdentifierInUse
}

// meaning returns what a broker means by a reason code that the standard does not allow in a packet of type t.
func meaning(t packet.Type, code packet.Reason) (packet.Reason, bool) {
	switch {
	case (t == packet.PUBACK || t == packet.PUBREC) && code == packet.PacketTooLarge: // Mosquitto's message_size_limit
		return code, true
	case t == packet.PUBACK && code == packet.GrantedQoS1: // mochi-mqtt, if the PUBACK has properties
		return packet.Success, true
	}
	return 0, false
}
