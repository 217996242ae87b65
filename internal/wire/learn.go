package wire

import (
	"bytes"
	"cmp"
	"unicode"

	"github.com/myelin-mqtt/myelin/packet"
)

// onlyFromClient reports whether only clients send packets of a type.
func onlyFromClient(t packet.Type) bool {
	return t == packet.CONNECT || t == packet.SUBSCRIBE || t == packet.UNSUBSCRIBE || t == packet.PINGREQ
}

// onlyFromServer reports whether only servers send packets of a type.
func onlyFromServer(t packet.Type) bool {
	return t == packet.CONNACK || t == packet.SUBACK || t == packet.UNSUBACK || t == packet.PINGRESP
}

// learnRoles corrects the guess of which side is the client, if packets of type t are sent only by clients or only by
// servers.
func (c *Conversation) learnRoles(end int, t packet.Type) {
	if !c.sure && (onlyFromClient(t) || onlyFromServer(t)) {
		c.sure = true
		c.setRole(end, onlyFromClient(t))
	}
}

// learnClient records the client's details from a CONNECT or CONNACK.
func (c *Conversation) learnClient(p *Packet) {
	switch x := p.Decoded.(type) {
	case *packet.Connect:
		c.Version = x.Version
		c.Guessed = false
		p.Version = x.Version
		c.ID = cmp.Or(x.ClientID, c.ID)
		c.Username = x.Username
	case *packet.Connack:
		c.ID = cmp.Or(x.AssignedClientID, c.ID)
	case nil:
		if p.Type() == packet.CONNECT && p.Fault != nil {
			c.Version = p.Fault.Version
			p.Version = p.Fault.Version
		}
	}
}

// assumeVersion sets the MQTT version to the configured or default version if it is not known yet.
func (c *Conversation) assumeVersion() {
	if c.Version == 0 {
		c.Version = cmp.Or(c.options.Version, packet.V311)
		c.Guessed = c.options.Version == 0
	}
}

// learnVersion guesses the version if the CONNECT was not captured.
func (c *Conversation) learnVersion(t packet.Type, b []byte, hdr int, cut bool) {
	c.assumeVersion()
	if !c.Guessed || c.proven || (cut && t != packet.PUBLISH) {
		return
	}
	old := validIn(b, hdr, packet.V311)
	new := validIn(b, hdr, packet.V5)
	switch {
	case old != new:
		c.proven = new || !cut // the properties of 5.0 may be cut
		c.Version = packet.V311
		if new {
			c.Version = packet.V5
		}
	case new && t == packet.PUBLISH:
		// The payload of an old version rarely begins like the properties of the new one.
		c.Version = packet.V5
	}
}

// validIn reports whether b is a valid packet in MQTT version v. A PUBLISH may have a truncated payload.
func validIn(b []byte, hdr int, v packet.Version) bool {
	p, _ := parse(b, hdr, v)
	return p != nil
}

// startsWithConnect reports whether a stream begins with a CONNECT.
func startsWithConnect(b []byte) bool {
	_, hdr := frameSize(b)
	if b[0] != byte(packet.CONNECT)<<4 || hdr == 0 || len(b) <= hdr {
		return len(b) < 5 && b[0] == byte(packet.CONNECT)<<4
	}
	name := b[hdr:]
	for _, want := range []string{"\x00\x04MQTT", "\x00\x06MQIsdp"} {
		if n := min(len(name), len(want)); bytes.Equal(name[:n], []byte(want[:n])) {
			return true
		}
	}
	return false
}

// announced returns the MQTT version of a CONNECT that may be truncated, or 0 if the version is not recognized.
func announced(b []byte, hdr int) packet.Version {
	for v, start := range map[packet.Version]string{
		packet.V31: "\x00\x06MQIsdp\x03", packet.V311: "\x00\x04MQTT\x04", packet.V5: "\x00\x04MQTT\x05",
	} {
		if bytes.HasPrefix(b[hdr:], []byte(start)) {
			return v
		}
	}
	return 0
}

// isText reports whether a stream begins with ASCII text, which an MQTT connection never does.
func isText(b []byte) bool {
	return len(b) >= 3 && !bytes.ContainsFunc(b[:min(len(b), 16)], func(r rune) bool { return r > '~' || (r < ' ' && !unicode.IsSpace(r)) })
}

// plausible reports whether b consists of MQTT packets, of which the last one may be incomplete.
func plausible(b []byte) bool {
	found := 0
	for len(b) > 0 {
		n, hdr, err := packet.Frame(b, 0)
		if err != nil {
			return false
		}
		if n == 0 { // incomplete: only a PUBLISH is often longer than a segment
			size, hdr := frameSize(b)
			return found > 0 || (size > 0 && packet.FrameType(b) == packet.PUBLISH && valid(b, hdr))
		}
		if !valid(b[:n:n], hdr) {
			return false
		}
		found++
		b = b[n:]
	}
	return found > 0
}
