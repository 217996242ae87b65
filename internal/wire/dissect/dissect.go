// Package dissect breaks an MQTT control packet into its fields, each with its position, value and meaning. For a
// malformed packet it names the statement of the standard that the packet violates. Package packet is the authority on
// what is malformed; a test checks that the two packages agree.
//
// Start with Packet in this file. Redact in redact.go overwrites passwords and tokens.
package dissect

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/packet"
)

// Field is a field of a packet.
type Field struct {
	At, Size int    // offset in the packet, and length in bytes
	Level    int    // 1 for a part of the field before, such as a property
	Name     string // in the standard
	Value    string // text is quoted
	Meaning  string // may be empty
	Secret   bool   // a password or a token, which Redact overwrites
}

// Fault says why a packet is malformed.
type Fault struct {
	At   int    // offset of the field that is wrong
	Text string // what is wrong
	// Statement is the statement of the standard that the packet breaks, such as "[MQTT-3.3.1-4]". Where the standard
	// has no numbered statement, it is a section, such as "section 2.1.4".
	Statement string
	Version   packet.Version // of the standard
}

// String returns a text such as "MQTT 5.0 [MQTT-3.3.1-4]: QoS 3".
func (f *Fault) String() string { return fmt.Sprintf("MQTT %v %s: %s", f.Version, f.Statement, f.Text) }

// Packet returns the fields of the packet in b, for a connection that uses MQTT version v. For a malformed packet it
// returns the fault, and the fields that precede the fault. size is the full length of the packet. b may be shorter
// than size if the payload of a PUBLISH was truncated.
func Packet(b []byte, size int, v packet.Version) ([]Field, *Fault) {
	d := &dissector{b: b, end: len(b), v: v, size: size}
	if len(b) == 0 {
		return nil, nil
	}
	d.t = packet.FrameType(b)
	if d.t == packet.CONNECT {
		d.v = connectVersion(b, v)
	}
	d.fixedHeader()
	if d.fault == nil {
		d.body()
	}
	if d.fault == nil && d.at < d.end {
		d.fail(d.at, ruleLength, "bytes after the last field")
	}
	return d.fields, d.fault
}

// dissector reads a packet and collects its fields. It stops collecting at the first fault.
type dissector struct {
	b       []byte
	at, end int // the next byte, and the end of the current section
	size    int
	v       packet.Version
	t       packet.Type
	level   int
	fields  []Field
	fault   *Fault
}

func (d *dissector) fail(at int, r rule, format string, args ...any) {
	if d.fault != nil {
		return
	}
	d.fault = &Fault{At: at, Text: fmt.Sprintf(format, args...), Statement: r.of(d.v), Version: max(d.v, packet.V311)}
	d.at = d.end
}

// take consumes and returns the next n bytes. It records a fault if fewer bytes remain in the current section of the
// packet.
func (d *dissector) take(n int, name string) []byte {
	if d.fault != nil {
		return nil
	}
	if d.at+n > d.end {
		d.fail(d.at, ruleLength, "the packet ends inside the field %s", name)
		return nil
	}
	b := d.b[d.at : d.at+n]
	d.at += n
	return b
}

// byte returns the next byte and its offset. After a fault the byte is 0.
func (d *dissector) byte(name string) (at int, b byte) {
	at = d.at
	if next := d.take(1, name); next != nil {
		b = next[0]
	}
	return at, b
}

// prefixed reads a field with a two-byte length prefix. It returns the field's offset and content.
func (d *dissector) prefixed(name string) (at int, b []byte) {
	at = d.at
	if n := d.take(2, name); n != nil {
		b = d.take(int(n[0])<<8|int(n[1]), name)
	}
	return at, b
}

// add appends a field that starts at the given offset and ends at the current position.
func (d *dissector) add(at int, name, value, meaning string) {
	if d.fault == nil {
		d.fields = append(d.fields, Field{At: at, Size: d.at - at, Level: d.level, Name: name, Value: value, Meaning: meaning})
	}
}

// number reads an n-byte integer field. The callback, which may be nil, describes what the value means.
func (d *dissector) number(n int, name string, meaning func(uint32) string) (v uint32) {
	at := d.at
	for _, c := range d.take(n, name) {
		v = v<<8 | uint32(c)
	}
	text := ""
	if meaning != nil {
		text = meaning(v)
	}
	d.add(at, name, strconv.FormatUint(uint64(v), 10), text)
	return v
}

// varint reads a variable byte integer.
func (d *dissector) varint(name string) (v uint32) {
	at := d.at
	for i := range 4 {
		_, c := d.byte(name)
		v |= uint32(c&0x7F) << (7 * i)
		if c < 0x80 {
			if c == 0 && i > 0 {
				d.fail(at, ruleMinimal, "%s: not the shortest form of the number", name)
			}
			d.add(at, name, strconv.FormatUint(uint64(v), 10), "")
			return v
		}
	}
	d.fail(at, ruleVarint, "%s: a number of more than four bytes", name)
	return 0
}

// binary reads binary data with a two-byte length prefix. secret marks the field for redaction.
func (d *dissector) binary(name string, secret bool) {
	at, b := d.prefixed(name)
	d.add(at, name, printed(b), phrase.Count(len(b), "byte"))
	if d.fault == nil {
		d.fields[len(d.fields)-1].Secret = secret
	}
}

// text reads a UTF-8 string.
func (d *dissector) text(name string) string {
	at, b := d.prefixed(name)
	if !utf8.Valid(b) {
		d.fail(at, ruleUTF8, "%s: not valid UTF-8", name)
	} else if strings.IndexByte(string(b), 0) >= 0 {
		d.fail(at, ruleNull, "%s: contains U+0000", name)
	}
	d.add(at, name, strconv.Quote(string(b)), "")
	return string(b)
}

// identifier reads a packet identifier.
func (d *dissector) identifier() {
	at := d.at
	if v := d.number(2, "Packet Identifier", nil); v == 0 {
		r := ruleID
		switch d.t {
		case packet.PUBACK, packet.PUBREC, packet.PUBREL, packet.PUBCOMP:
			r = ruleAckID
		case packet.SUBACK, packet.UNSUBACK:
			r = ruleSubackID
		}
		d.fail(at, r, "Packet Identifier 0")
	}
}

// fixedHeader reads type, flags and length.
func (d *dissector) fixedHeader() {
	first := d.take(1, "type")[0]
	flags := first & 15
	meaning := ""
	if d.t == packet.PUBLISH {
		meaning = publishFlags(flags)
	}
	switch want := map[packet.Type]byte{packet.PUBREL: 2, packet.SUBSCRIBE: 2, packet.UNSUBSCRIBE: 2}[d.t]; {
	case d.t == 0:
		d.fail(0, ruleType, "packet type 0")
	case d.t == packet.PUBLISH && flags&6 == 6:
		d.fail(0, rule{"[MQTT-3.3.1-4]", "[MQTT3-3.3.1-4]"}, "QoS 3")
	case d.t == packet.PUBLISH && flags&14 == 8:
		d.fail(0, rule{"[MQTT-3.3.1-2]", "[MQTT3-3.3.1-2]"}, "DUP with QoS 0")
	case d.t != packet.PUBLISH && flags != want:
		d.fail(0, flagRule(d.t), "the flags of a %v are %04b instead of %04b", d.t, flags, want)
	case d.t == packet.AUTH && d.v < packet.V5:
		d.fail(0, ruleType, "AUTH requires MQTT 5.0")
	}
	d.add(0, "Type", d.t.String(), meaning)
	size := d.varint("Remaining Length")
	if whole := d.at + int(size); d.fault == nil && whole > d.size {
		d.fail(1, ruleLength, "the packet should have %d bytes, but has %d", whole, d.size)
	}
}

func publishFlags(flags byte) string {
	s := fmt.Sprintf("QoS %d", flags>>1&3)
	if flags&8 != 0 {
		s += ", DUP"
	}
	if flags&1 != 0 {
		s += ", RETAIN"
	}
	return s
}

// maxPrinted is the number of bytes that are printed of a binary field.
const maxPrinted = 256

// printed returns bytes as a quoted text, or in hexadecimal.
func printed(b []byte) string {
	cut := ""
	if len(b) > maxPrinted {
		b = b[:maxPrinted]
		cut = "..."
		for len(b) > 0 && !utf8.Valid(b) && len(b) > maxPrinted-utf8.UTFMax {
			b = b[:len(b)-1]
		}
	}
	if utf8.Valid(b) && strings.IndexFunc(string(b), func(r rune) bool { return r < ' ' && r != '\n' && r != '\r' && r != '\t' }) < 0 {
		return strconv.Quote(string(b)) + cut
	}
	return fmt.Sprintf("0x%x", b) + cut
}

func seconds(n uint32) string { return phrase.Count(n, "second") }
