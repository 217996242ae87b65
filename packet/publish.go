package packet

import (
	"encoding/binary"
	"iter"
	"unsafe"
)

// Publish is a view of one PUBLISH packet: offsets into a byte slice. After Parse, that slice is the caller's buffer,
// and the view is valid only as long as the buffer is unchanged. A Publish returned by Keep or NewPublish has its own
// memory and is immutable, so any number of goroutines may read it.
type Publish struct {
	b    []byte // the whole packet, including its fixed header
	name string // the topic name that SetTopic has set for an alias, or empty

	topicEnd  uint32 // offset of the end of the topic
	propsAt   uint32 // offset of the first property; equal to payloadAt in 3.x
	payloadAt uint32 // offset of the payload, which is also the end of the properties
	expiry    uint32 // Message Expiry Interval, valid if expiryAt != 0
	expiryAt  uint32 // offset of the Message Expiry Interval property, or 0
	aliasAt   uint32 // offset of the Topic Alias property, or 0

	// At is the time at which Keep was called, in seconds on the caller's clock. See Left.
	At uint32
	// Nano is the nanosecond within At, for measuring how long a message is queued; 0 means unknown. Keep does not set
	// it.
	Nano uint32
	// ID is the packet identifier, or 0 at QoS 0.
	ID uint16
	// Alias is the topic alias, or 0 if there is none.
	Alias uint16

	hdr   uint8   // size of the fixed header, and so the offset of the topic's length
	ver   Version // the version that b is encoded in
	subID bool    // the packet has at least one Subscription Identifier
	noted bool    // the capacity of b beyond its length holds the Note
}

// Parse makes p a view of b, which must be exactly one PUBLISH packet as found by Frame, with a fixed header of hdr
// bytes. It checks the whole packet and allocates nothing. The previous contents of p do not matter. Errors are *Error;
// do not use p after an error.
//
// Parse accepts packets from clients and from servers: HasSubID reports whether there are Subscription Identifiers,
// which only a server may send. The topic may be empty if there is an alias; use SetTopic to resolve it. The payload is
// not checked, even if the Payload Format Indicator says that it is UTF-8.
func (p *Publish) Parse(b []byte, hdr int, v Version) error {
	*p = Publish{b: b, hdr: uint8(hdr), ver: v}
	i := hdr + 2
	if i > len(b) {
		return errShortTopic
	}
	end := i + int(binary.BigEndian.Uint16(b[hdr:]))
	if end > len(b) {
		return errShortTopic
	}
	if err := checkTopic(b[i:end]); err != nil {
		return err // [MQTT-3.3.2-1] [MQTT-3.3.2-2]
	}
	empty := end == i
	p.topicEnd = uint32(end)
	i = end
	if b[0]&6 != 0 {
		if i+2 > len(b) {
			return errShortID
		}
		p.ID = binary.BigEndian.Uint16(b[i:])
		if p.ID == 0 {
			return errZeroID // [MQTT-2.2.1-3] [MQTT-2.2.1-4]
		}
		i += 2
	}
	if v >= V5 {
		var err error
		if i, err = p.parseProps(b, i); err != nil {
			return err
		}
	} else {
		p.propsAt = uint32(i)
	}
	p.payloadAt = uint32(i)
	if empty && p.Alias == 0 {
		return errTopicEmpty // [MQTT-4.7.3-1]
	}
	return nil
}

// parseProps validates the packet's properties and returns the offset after them. i is the offset of their length
// prefix. parseProps is a faster equivalent of propReader. Speed matters here, because every MQTT 5.0 message is parsed
// this way.
func (p *Publish) parseProps(b []byte, i int) (int, error) {
	if i >= len(b) {
		return 0, errShortProps
	}
	size := int(b[i])
	used := 1
	if size >= 0x80 {
		var err error
		if size, used, err = varint(b[i:]); err != nil {
			return 0, err
		}
	}
	i += used
	p.propsAt = uint32(i)
	end := i + size
	if end > len(b) {
		return 0, errShortProps
	}
	b = b[:end]
	var seen uint64
	for i < end {
		id := PropID(b[i])
		if id > PropUser {
			return 0, inProperty(id, errPropForeign)
		}
		if seen>>id&1 != 0 && id != PropUser && id != PropSubscriptionID {
			return 0, inProperty(id, errPropTwice)
		}
		seen |= 1 << id
		var err error
		if i, err = p.parseProp(b, i+1, id); err != nil {
			return 0, inProperty(id, err)
		}
	}
	return end, nil
}

// parseProp checks the value at offset i and returns the offset after it. b ends with the last property.
func (p *Publish) parseProp(b []byte, i int, id PropID) (int, error) {
	switch id {
	case PropUser:
		for range 2 { // [MQTT-1.5.7-1]
			next, ok := skipText(b, i)
			if !ok {
				return 0, textError(b, i)
			}
			i = next
		}
		return i, nil
	case PropContentType:
		next, ok := skipText(b, i)
		if !ok {
			return 0, textError(b, i)
		}
		return next, nil
	case PropResponseTopic:
		next, ok := skipText(b, i)
		if !ok {
			return 0, textError(b, i)
		}
		if next == i+2 || checkTopic(b[i+2:next]) != nil {
			return 0, errResponse // [MQTT-3.3.2-14] [MQTT-4.7.3-1]
		}
		return next, nil
	case PropCorrelationData:
		if i+2 > len(b) {
			return 0, errShort
		}
		next := i + 2 + int(binary.BigEndian.Uint16(b[i:]))
		if next > len(b) {
			return 0, errShort
		}
		return next, nil
	case PropMessageExpiry:
		if i+4 > len(b) {
			return 0, errShort
		}
		p.expiry = binary.BigEndian.Uint32(b[i:])
		p.expiryAt = uint32(i - 1)
		return i + 4, nil
	case PropPayloadFormat:
		if i >= len(b) {
			return 0, errShort
		}
		if b[i] > 1 {
			return 0, errPropBool
		}
		return i + 1, nil
	case PropTopicAlias:
		if i+2 > len(b) {
			return 0, errShort
		}
		p.Alias = binary.BigEndian.Uint16(b[i:])
		p.aliasAt = uint32(i - 1)
		if p.Alias == 0 {
			return 0, errAlias // [MQTT-3.3.2-8]
		}
		return i + 2, nil
	case PropSubscriptionID:
		v, used, err := varint(b[i:])
		if err != nil {
			return 0, err
		}
		if v == 0 {
			return 0, errPropZero
		}
		p.subID = true
		return i + used, nil
	}
	return 0, errPropForeign
}

// skipText returns the offset after the string at offset i. ok is false if the string is incomplete or invalid;
// textError then returns the reason.
func skipText(b []byte, i int) (next int, ok bool) {
	if i+2 > len(b) {
		return 0, false
	}
	next = i + 2 + int(binary.BigEndian.Uint16(b[i:]))
	if next > len(b) {
		return 0, false
	}
	s := b[i+2 : next]
	if len(s) <= 16 { // a loop is faster than calling validString for short strings
		for _, c := range s {
			if c == 0 || c >= 0x80 {
				return next, validString(s)
			}
		}
		return next, true
	}
	return next, validString(s)
}

// textError returns the reason why skipText rejected the string at offset i.
func textError(b []byte, i int) error {
	if i+2 > len(b) || i+2+int(binary.BigEndian.Uint16(b[i:])) > len(b) {
		return errShort
	}
	return errUTF8
}

// Type returns PUBLISH.
func (p *Publish) Type() Type { return PUBLISH }

// Topic returns the topic name: the one set by SetTopic, otherwise the packet's own. It is empty while an alias is not
// resolved.
func (p *Publish) Topic() []byte {
	if p.name != "" {
		return bytesOf(p.name)
	}
	return p.b[int(p.hdr)+2 : p.topicEnd]
}

// Payload returns the application message.
func (p *Publish) Payload() []byte { return p.b[p.payloadAt:len(p.b):len(p.b)] }

// Props returns the encoded properties without their total length. It is empty in 3.x.
func (p *Publish) Props() []byte { return p.b[p.propsAt:p.payloadAt] }

// Bytes returns the whole encoded packet. To decode the bytes again, pass them to Parse together with p.Version().
func (p *Publish) Bytes() []byte { return p.b[:len(p.b):len(p.b)] }

// Version returns the version that Bytes is encoded in.
func (p *Publish) Version() Version { return p.ver }

// QoS returns the quality of service of the packet.
func (p *Publish) QoS() QoS { return QoS(p.b[0] >> 1 & 3) }

// Retain reports whether the RETAIN flag is set.
func (p *Publish) Retain() bool { return p.b[0]&1 != 0 }

// Dup reports whether the DUP flag is set.
func (p *Publish) Dup() bool { return p.b[0]&8 != 0 }

// Expiry returns the Message Expiry Interval in seconds. ok is false if there is none.
func (p *Publish) Expiry() (sec uint32, ok bool) { return p.expiry, p.expiryAt != 0 }

// Left returns the seconds that remain of the message's Message Expiry Interval, and whether the message has expired.
// The argument is the current time in seconds, on the same clock that was passed to Keep. A message without an interval
// never expires, and yields 0, false. If the clock is set back, the result is at most the original interval.
//
// The message may have arrived at the end of its first second, so it expires up to a second late, and never early.
func (p *Publish) Left(now uint32) (sec uint32, expired bool) {
	if p.expiryAt == 0 {
		return 0, false
	}
	var waited uint32
	if now > p.At {
		waited = now - p.At
	}
	if waited > p.expiry || p.expiry == 0 {
		return 0, true // [MQTT-3.3.2-5]
	}
	return max(p.expiry-waited, 1), false // [MQTT-3.3.2-6]
}

// HasSubID reports whether the packet has a Subscription Identifier, which a client must not send. [MQTT-3.3.4-6]
func (p *Publish) HasSubID() bool { return p.subID }

// SetTopic sets the topic name that the packet's alias stands for. name must not be modified afterwards.
func (p *Publish) SetTopic(name []byte) {
	// A string is 8 bytes smaller than a slice, which puts Publish into a smaller size class.
	p.name = unsafe.String(unsafe.SliceData(name), len(name))
}

// Form returns the wire format of the packet. asIs reports whether the bytes can be forwarded to other clients with
// only the flags and packet identifier changed. asIs is false if the packet has a Topic Alias or Subscription
// Identifier, because these are valid only on the original connection.
func (p *Publish) Form() (f Form, asIs bool) {
	if p.b[0]&6 != 0 {
		f = FormID
	}
	if p.ver >= V5 {
		f |= FormProps
	}
	return f, p.Alias == 0 && !p.subID && p.name == ""
}

// Keep returns a copy of the packet that, unlike p, stays valid after the parsed buffer has changed. The
// argument is the current time in seconds, and later calls to Left must use the same clock. If SetTopic has resolved an
// alias, the copy contains the topic instead of the alias.
func (p *Publish) Keep(now uint32) *Publish { return p.KeepWithNote(now, nil) }

// KeepWithNote returns a copy of the packet, as Keep does, and attaches note to it. The note is private data of the
// caller: Note returns it, and it is never sent.
func (p *Publish) KeepWithNote(now uint32, note []byte) *Publish {
	k := new(Publish)
	if (p.Alias == 0 && p.name == "") || !p.keepResolved(k, len(note)) {
		*k = *p
		k.b = append(make([]byte, 0, len(p.b)+len(note)), p.b...)
	}
	copy(k.b[len(k.b):cap(k.b)], note)
	k.At = now
	k.noted = len(note) > 0
	return k
}

// Note returns what was passed to KeepWithNote. It must not be modified.
func (p *Publish) Note() []byte {
	if !p.noted {
		return nil
	}
	return p.b[len(p.b):cap(p.b)]
}

// keepResolved copies p into k, replacing the topic alias by the topic name. It returns false if the alias is not
// resolved, or if the packet would become too long. room is the number of extra bytes to allocate after the packet.
func (p *Publish) keepResolved(k *Publish, room int) bool {
	o := p.opts()
	size := sizePublish(p, p.ver, &o, true)
	if len(p.Topic()) == 0 || size > MaxSize {
		return false
	}
	k.locate(appendPublish(make([]byte, 0, size+room), p, p.ver, &o, true), p.ver)
	return true
}

// locate makes p a view of b, a packet encoded by this package, without checking it.
func (p *Publish) locate(b []byte, v Version) {
	_, used, _ := varint(b[1:])
	*p = Publish{b: b, hdr: uint8(1 + used), ver: v}
	i := int(p.hdr) + 2 + int(binary.BigEndian.Uint16(b[p.hdr:]))
	p.topicEnd = uint32(i)
	if b[0]&6 != 0 {
		p.ID = binary.BigEndian.Uint16(b[i:])
		i += 2
	}
	end := i
	if v >= V5 {
		size, used, _ := varint(b[i:])
		i += used
		end = i + size
	}
	p.propsAt = uint32(i)
	p.payloadAt = uint32(end)
	for i < end {
		switch PropID(b[i]) {
		case PropMessageExpiry:
			p.expiry = binary.BigEndian.Uint32(b[i+1:])
			p.expiryAt = uint32(i)
		case PropSubscriptionID:
			p.subID = true
		}
		i += propSize(b[i:])
	}
}

// opts returns the options that encode the packet as it was received, with its alias resolved.
func (p *Publish) opts() PublishOpts {
	return PublishOpts{QoS: p.QoS(), Retain: p.Retain(), Dup: p.Dup(), ID: p.ID, Expiry: p.expiry}
}

// Append appends the packet to dst, encoded for version v. If v equals p.Version(), the original bytes are copied
// unchanged, including any Topic Alias and Subscription Identifiers. The exception is a packet whose alias SetTopic has
// resolved, which is encoded again.
func (p *Publish) Append(dst []byte, v Version) []byte {
	if p.name == "" && (v >= V5) == (p.ver >= V5) {
		return append(dst, p.b...)
	}
	o := p.opts()
	return appendPublish(dst, p, v, &o, true)
}

// Length returns the number of bytes that Append would add.
func (p *Publish) Length(v Version) int {
	if p.name == "" && (v >= V5) == (p.ver >= V5) {
		return len(p.b)
	}
	o := p.opts()
	return sizePublish(p, v, &o, true)
}

// String describes the packet, such as `PUBLISH q1 r0 d0 m5 "a/b" 12 B`: QoS, RETAIN, DUP, packet identifier (if QoS >
// 0), topic, size of the payload, then the properties.
func (p *Publish) String() string {
	var l line
	l.add("PUBLISH q%d r%d d%d", p.QoS(), bit(p.Retain()), bit(p.Dup()))
	l.addIf(p.QoS() > 0, "m%d", p.ID)
	l.add("%q %d B", p.Topic(), len(p.Payload()))
	l.addIf(p.Alias != 0, "alias %d", p.Alias)
	for _, id := range p.SubIDs(nil) {
		l.add("sub %d", id)
	}
	var m Message
	p.decode(&m, nil)
	m.describe(&l)
	return l.String()
}

// Property returns the encoded value of the first property with this identifier. A number keeps its wire format. A text
// or binary value comes without its length prefix. A user property is returned as its encoded name and value. Property
// does a linear search, so do not call it for every message.
func (p *Publish) Property(id PropID) (value []byte, ok bool) {
	for x, v := range p.Properties() {
		if x == id {
			return v, true
		}
	}
	return nil, false
}

// Properties yields all properties in order, with values as described for Property.
func (p *Publish) Properties() iter.Seq2[PropID, []byte] {
	return func(yield func(PropID, []byte) bool) {
		for b := p.Props(); len(b) > 0; {
			id := PropID(b[0])
			n := propSize(b)
			v := b[1:n]
			switch propTable[id].kind {
			case kindText, kindTopic, kindBinary:
				v = v[2:]
			}
			if !yield(id, v) {
				return
			}
			b = b[n:]
		}
	}
}

// User yields the user properties in order.
func (p *Publish) User() iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		for id, v := range p.Properties() {
			if id == PropUser {
				n := 2 + int(binary.BigEndian.Uint16(v))
				if !yield(v[2:n], v[n+2:]) {
					return
				}
			}
		}
	}
}

// SubIDs appends the Subscription Identifiers to dst.
func (p *Publish) SubIDs(dst []uint32) []uint32 {
	if !p.subID {
		return dst
	}
	for id, v := range p.Properties() {
		if id == PropSubscriptionID {
			n, _, _ := varint(v) // Parse has checked it
			dst = append(dst, uint32(n))
		}
	}
	return dst
}

// propSize returns the size of the property at the start of b, including its identifier. The property must have been
// validated by Parse.
func propSize(b []byte) int {
	switch propTable[b[0]].kind {
	case kindBool:
		return 2
	case kindU16:
		return 3
	case kindU32:
		return 5
	case kindVarNZ:
		_, used, _ := varint(b[1:])
		return 1 + used
	case kindPair:
		n := 3 + int(binary.BigEndian.Uint16(b[1:]))
		return n + 2 + int(binary.BigEndian.Uint16(b[n:]))
	}
	return 3 + int(binary.BigEndian.Uint16(b[1:]))
}

// PublishHead returns a copy of the MQTT 3.x PUBLISH at the start of b, with its payload removed. n is the offset of
// the payload in b. b must contain the whole fixed header. If b ends before offset n, head is nil.
func PublishHead(b []byte) (head []byte, n int, err error) {
	size, used, err := varint(b[1:])
	if err != nil {
		return nil, 0, err
	}
	hdr := 1 + used
	if len(b) < hdr+2 {
		return nil, 0, nil
	}
	n = hdr + 2 + int(binary.BigEndian.Uint16(b[hdr:]))
	if b[0]&6 != 0 {
		n += 2
	}
	switch {
	case n > hdr+size:
		return nil, 0, errShort
	case n > len(b):
		return nil, 0, nil
	}
	head = appendVarint(append(make([]byte, 0, 5+n-hdr), b[0]), n-hdr)
	return append(head, b[hdr:n]...), n, nil
}
