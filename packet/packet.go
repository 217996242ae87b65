package packet

import (
	"fmt"
	"strings"
)

// Version is the protocol level byte of CONNECT.
type Version uint8

// The supported versions.
const (
	V31  Version = 3 // MQTT 3.1, protocol name MQIsdp
	V311 Version = 4 // MQTT 3.1.1
	V5   Version = 5 // MQTT 5.0
)

// String returns the usual name of the version, such as "3.1.1".
func (v Version) String() string {
	switch v {
	case V31:
		return "3.1"
	case V311:
		return "3.1.1"
	case V5:
		return "5.0"
	}
	return fmt.Sprintf("level %d", uint8(v))
}

// Type is the control packet type, the upper four bits of the first byte.
type Type uint8

// The control packet types. Zero is forbidden on the wire; this module uses it for "none".
const (
	CONNECT     Type = 1
	CONNACK     Type = 2
	PUBLISH     Type = 3
	PUBACK      Type = 4
	PUBREC      Type = 5
	PUBREL      Type = 6
	PUBCOMP     Type = 7
	SUBSCRIBE   Type = 8
	SUBACK      Type = 9
	UNSUBSCRIBE Type = 10
	UNSUBACK    Type = 11
	PINGREQ     Type = 12
	PINGRESP    Type = 13
	DISCONNECT  Type = 14
	AUTH        Type = 15 // 5.0 only
)

// String returns the name used in the MQTT specification, such as "PUBLISH".
func (t Type) String() string {
	names := [...]string{
		"RESERVED", "CONNECT", "CONNACK", "PUBLISH", "PUBACK", "PUBREC", "PUBREL", "PUBCOMP",
		"SUBSCRIBE", "SUBACK", "UNSUBSCRIBE", "UNSUBACK", "PINGREQ", "PINGRESP", "DISCONNECT", "AUTH",
	}
	if int(t) < len(names) {
		return names[t]
	}
	return fmt.Sprintf("type %d", uint8(t))
}

// first returns the first byte of a packet of this type, with the flags that the standard prescribes.
func (t Type) first() byte {
	switch t {
	case PUBREL, SUBSCRIBE, UNSUBSCRIBE: // [MQTT-3.6.1-1] [MQTT-3.8.1-1] [MQTT-3.10.1-1]
		return byte(t)<<4 | 2
	}
	return byte(t) << 4
}

// QoS is the quality of service of a message: 0, 1 or 2.
type QoS uint8

// The three QoS levels.
const (
	AtMostOnce  QoS = 0
	AtLeastOnce QoS = 1
	ExactlyOnce QoS = 2
)

// String returns "q0", "q1" or "q2".
func (q QoS) String() string { return fmt.Sprintf("q%d", uint8(q)) }

// Packet is a control packet. The concrete types are *Connect, *Connack, *Publish, *Ack, *Subscribe, *Suback,
// *Unsubscribe, *Unsuback, *Pingreq, *Pingresp, *Disconnect and *Auth.
type Packet interface {
	// Type returns the type of the packet.
	Type() Type
	// Append encodes the packet for version v, appends it to dst and returns the extended slice. Strings and binary
	// fields are truncated to 65,535 bytes, the most that the protocol can carry.
	Append(dst []byte, v Version) []byte
	// Length returns the number of bytes that Append would add.
	Length(v Version) int
	// String describes the packet in one line. All text is quoted; passwords and authentication data are never shown.
	String() string
}

// parser is a Packet that Parse can decode into.
type parser interface {
	Packet
	Parse(b []byte, hdr int, v Version) error
}

// Parse decodes the packet at the start of b, which may have any type. v is the version of the connection; a CONNECT
// contains its own version and ignores v. n is the size of the packet. If b does not yet hold the whole packet, Parse
// returns a nil Packet, n = 0 and no error. Packets longer than max bytes are rejected; 0 means no limit except the
// protocol's own. Errors are *Error.
//
// A *Publish is a view of b; all other packets are copies.
func Parse(b []byte, max int, v Version) (p Packet, n int, err error) {
	n, hdr, err := Frame(b, max)
	if n == 0 || err != nil {
		return nil, 0, err
	}
	q := blank(FrameType(b))
	if err := q.Parse(b[:n:n], hdr, v); err != nil {
		return nil, 0, err
	}
	return q, n, nil
}

// blank returns an empty packet of a type that Frame has accepted.
func blank(t Type) parser {
	switch t {
	case CONNECT:
		return new(Connect)
	case CONNACK:
		return new(Connack)
	case PUBLISH:
		return new(Publish)
	case PUBACK, PUBREC, PUBREL, PUBCOMP:
		return new(Ack)
	case SUBSCRIBE:
		return new(Subscribe)
	case SUBACK:
		return new(Suback)
	case UNSUBSCRIBE:
		return new(Unsubscribe)
	case UNSUBACK:
		return new(Unsuback)
	case PINGREQ:
		return new(Pingreq)
	case PINGRESP:
		return new(Pingresp)
	case DISCONNECT:
		return new(Disconnect)
	}
	return new(Auth)
}

// line builds the String of a packet from words separated by single spaces.
type line struct{ strings.Builder }

func (l *line) add(format string, args ...any) {
	if l.Len() > 0 {
		l.WriteByte(' ')
	}
	fmt.Fprintf(l, format, args...)
}

// addIf adds a field that is optional.
func (l *line) addIf(present bool, format string, args ...any) {
	if present {
		l.add(format, args...)
	}
}

// text adds a name and a quoted value unless the value is empty.
func (l *line) text(name, value string) {
	if value != "" {
		l.add("%s %q", name, value)
	}
}

// user adds the user properties.
func (l *line) user(u []UserProperty) {
	for _, p := range u {
		l.add("%q=%q", p.Key, p.Value)
	}
}

// bit returns 1 for true and 0 for false.
func bit(b bool) int {
	if b {
		return 1
	}
	return 0
}
