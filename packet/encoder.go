package packet

import "encoding/binary"

// Form is one of the four wire formats of a PUBLISH: with or without a packet identifier, and with or without
// properties. 3.1 and 3.1.1 use the same forms. Receivers with the same form share one encoding; the flags and the
// packet identifier are patched in each receiver's copy.
type Form uint8

// The two bits of a Form.
const (
	FormID    Form = 1 // has a packet identifier: QoS 1 and 2
	FormProps Form = 2 // has properties: version 5.0
	forms          = 4
)

// FormOf returns the form in which a receiver of version v gets a message with this QoS.
func FormOf(v Version, q QoS) (f Form) {
	if q > 0 {
		f = FormID
	}
	if v >= V5 {
		f |= FormProps
	}
	return f
}

// maxIdle is the size in bytes of the largest buffer that an Encoder reuses for the next message.
const maxIdle = 64 << 10

// Encoder encodes one PUBLISH for many receivers. It encodes each form at most once and uses the received bytes if they
// already have the right form. Reuse an Encoder to reuse its buffers. Call Reset before anything else.
//
// Adding properties or a packet identifier can make the encoded packet longer than the received packet. Callers that
// accept packets close to MaxSize must check the size of the result.
type Encoder struct {
	p      *Publish
	expiry uint32
	heads  uint8 // set of forms whose head is encoded
	whole  uint8 // set of forms whose frame includes the payload
	large  bool  // a buffer is larger than maxIdle
	buf    [forms][]byte
	head   [forms]uint32 // size of the head
	idAt   [forms]uint32
}

// Reset starts encoding another message. expiry is the remaining Message Expiry Interval in seconds; it is ignored if p
// has none. Slices returned earlier become invalid. p must not change until the next Reset.
func (e *Encoder) Reset(p *Publish, expiry uint32) {
	e.p = p
	e.expiry = expiry
	e.heads = 0
	e.whole = 0
	if e.large {
		e.buf = [forms][]byte{}
		e.large = false
	}
}

// Frame returns the whole packet in form f. b is valid until the next Reset and must not be modified. idAt is the
// offset of the packet identifier in b, or 0 if the form has none.
//
// For each receiver, copy b and call PatchFlags on the copy. If idAt is not 0, also call PatchID.
func (e *Encoder) Frame(f Form) (b []byte, idAt int) {
	_, idAt = e.Head(f)
	if e.arrivedIn(f) {
		return e.p.b, idAt
	}
	if e.whole>>f&1 == 0 {
		e.buf[f] = append(e.buf[f], e.p.Payload()...)
		e.whole |= 1 << f
		e.large = e.large || cap(e.buf[f]) > maxIdle
	}
	return e.buf[f], idAt
}

// Head returns the packet in form f up to its payload, for callers that send large payloads without copying them. The
// results are used in the same way as the results of Frame.
func (e *Encoder) Head(f Form) (b []byte, idAt int) {
	if e.heads>>f&1 == 0 {
		if e.arrivedIn(f) {
			if f&FormID != 0 {
				idAt = int(e.p.topicEnd)
			}
			return e.p.b[:e.p.payloadAt], idAt
		}
		e.encode(f)
	}
	return e.buf[f][:e.head[f]], int(e.idAt[f])
}

// arrivedIn reports whether the received bytes can be sent in form f.
func (e *Encoder) arrivedIn(f Form) bool {
	have, asIs := e.p.Form()
	return asIs && have == f && (e.p.expiryAt == 0 || e.p.expiry == e.expiry)
}

func (e *Encoder) encode(f Form) {
	p := e.p
	e.heads |= 1 << f
	e.idAt[f] = 0
	o := PublishOpts{Expiry: e.expiry, NoPayload: true}
	v := V311
	if f&FormID != 0 {
		o.QoS = max(p.QoS(), AtLeastOnce)
	}
	if f&FormProps != 0 {
		v = V5
	}
	e.buf[f] = appendPublish(e.buf[f][:0], p, v, &o, false)
	e.head[f] = uint32(len(e.buf[f]))
	e.large = e.large || cap(e.buf[f]) > maxIdle
	if f&FormID != 0 {
		_, used, _ := varint(e.buf[f][1:])
		e.idAt[f] = uint32(1 + used + 2 + len(p.Topic()))
	}
}

// PatchFlags sets the flags of the PUBLISH at the start of dst.
func PatchFlags(dst []byte, qos QoS, retain, dup bool) {
	dst[0] = byte(PUBLISH)<<4 | byte(bit(dup))<<3 | byte(qos)<<1 | byte(bit(retain))
}

// PatchID sets the packet identifier of the PUBLISH at the start of dst. at is the offset returned by Encoder.
func PatchID(dst []byte, at int, id uint16) { binary.BigEndian.PutUint16(dst[at:], id) }

// PublishOpts are the fields of a PUBLISH that differ between receivers.
type PublishOpts struct {
	QoS         QoS
	Retain, Dup bool
	// ID is the packet identifier. It is ignored at QoS 0.
	ID uint16
	// SubIDs are the Subscription Identifiers of the receiver's matching subscriptions. 5.0 only.
	SubIDs []uint32
	// Alias is the topic alias, or 0 for none. 5.0 only.
	Alias uint16
	// OmitTopic omits the topic because the receiver knows the alias. It is ignored without an alias.
	OmitTopic bool
	// Expiry is the remaining Message Expiry Interval in seconds. It is ignored if the message has none.
	Expiry uint32
	// NoPayload omits the payload, which the caller sends separately. The encoded lengths still include it.
	NoPayload bool
}

// AppendPublish encodes p for one receiver and appends it to dst. It is slower than an Encoder, but supports a topic
// alias and Subscription Identifiers for the receiver. p's own alias and Subscription Identifiers are not passed on.
// The caller must first check SizePublish against MaxSize and the receiver's Maximum Packet Size. [MQTT-3.1.2-25]
func AppendPublish(dst []byte, p *Publish, v Version, o PublishOpts) []byte {
	return appendPublish(dst, p, v, &o, false)
}

// SizePublish returns the size of the packet that AppendPublish produces. It includes the payload even if NoPayload is
// set.
func SizePublish(p *Publish, v Version, o PublishOpts) int { return sizePublish(p, v, &o, false) }

// bodySize returns the Remaining Length n and the length of all properties, given the sizes of topic, payload and the
// message's own properties.
func (o *PublishOpts) bodySize(topic, ownProps, payload int, v Version) (n, props int) {
	n = 2 + payload
	if !o.omitTopic(v) {
		n += topic
	}
	if o.QoS > 0 {
		n += 2
	}
	if v < V5 {
		return n, 0
	}
	props = ownProps
	if o.Alias != 0 {
		props += 3
	}
	for _, id := range o.SubIDs {
		props += 1 + varintLen(int(id))
	}
	return n + varintLen(props) + props, props
}

// bodySize returns the Remaining Length n and the length of the properties when p is encoded with o. If keepSubIDs is
// true, p's own Subscription Identifiers are included.
func bodySize(p *Publish, v Version, o *PublishOpts, keepSubIDs bool) (n, props int) {
	if v >= V5 {
		props = int(p.payloadAt - p.propsAt)
		if p.aliasAt != 0 {
			props -= 3
		}
		if p.subID && !keepSubIDs {
			for b := p.Props(); len(b) > 0; {
				size := propSize(b)
				if PropID(b[0]) == PropSubscriptionID {
					props -= size
				}
				b = b[size:]
			}
		}
	}
	return o.bodySize(len(p.Topic()), props, len(p.b)-int(p.payloadAt), v)
}

func sizePublish(p *Publish, v Version, o *PublishOpts, keepSubIDs bool) int {
	n, _ := bodySize(p, v, o, keepSubIDs)
	return 1 + varintLen(n) + n
}

func (o *PublishOpts) omitTopic(v Version) bool { return o.OmitTopic && o.Alias != 0 && v >= V5 }

// appendPublish encodes p with the options o and appends it to dst. If keepSubIDs is true, it keeps the Subscription
// Identifiers of p.
func appendPublish(dst []byte, p *Publish, v Version, o *PublishOpts, keepSubIDs bool) []byte {
	n, props := bodySize(p, v, o, keepSubIDs)
	dst = o.appendHead(dst, n)
	if o.omitTopic(v) {
		dst = append(dst, 0, 0)
	} else {
		topic := p.Topic()
		dst = append(binary.BigEndian.AppendUint16(dst, uint16(len(topic))), topic...)
	}
	if o.QoS > 0 {
		dst = binary.BigEndian.AppendUint16(dst, o.ID)
	}
	if v >= V5 {
		dst = appendVarint(dst, props)
		dst = o.appendProps(appendProps(dst, p, o.Expiry, keepSubIDs))
	}
	if o.NoPayload {
		return dst
	}
	return append(dst, p.b[p.payloadAt:]...)
}

// appendHead appends a fixed header with the Remaining Length n.
func (o *PublishOpts) appendHead(dst []byte, n int) []byte {
	first := byte(PUBLISH)<<4 | byte(bit(o.Dup && o.QoS > 0))<<3 | byte(o.QoS)<<1 | byte(bit(o.Retain))
	return appendVarint(append(dst, first), n)
}

// appendProps appends the properties that are specific to the receiver.
func (o *PublishOpts) appendProps(dst []byte) []byte {
	if o.Alias != 0 {
		dst = binary.BigEndian.AppendUint16(append(dst, byte(PropTopicAlias)), o.Alias)
	}
	for _, id := range o.SubIDs {
		dst = appendVarint(append(dst, byte(PropSubscriptionID)), int(id))
	}
	return dst
}

// appendProps appends the properties of p that are forwarded to a receiver, in their original order. It omits the Topic
// Alias, and omits the Subscription Identifiers unless keepSubIDs is true. It updates the Message Expiry Interval, and
// copies all other properties unchanged. [MQTT-3.3.2-15] [MQTT-3.3.2-18]
func appendProps(dst []byte, p *Publish, expiry uint32, keepSubIDs bool) []byte {
	start := len(dst)
	expiryAt := int(p.expiryAt) - int(p.propsAt)
	switch {
	case p.subID && !keepSubIDs:
		for b := p.Props(); len(b) > 0; {
			n := propSize(b)
			switch PropID(b[0]) {
			case PropSubscriptionID, PropTopicAlias:
			case PropMessageExpiry:
				expiryAt = len(dst) - start
				fallthrough
			default:
				dst = append(dst, b[:n]...)
			}
			b = b[n:]
		}
	case p.aliasAt != 0:
		dst = append(dst, p.b[p.propsAt:p.aliasAt]...)
		dst = append(dst, p.b[p.aliasAt+3:p.payloadAt]...)
		if p.expiryAt > p.aliasAt {
			expiryAt -= 3
		}
	default:
		dst = append(dst, p.b[p.propsAt:p.payloadAt]...)
	}
	if p.expiryAt != 0 {
		binary.BigEndian.PutUint32(dst[start+expiryAt+1:], expiry) // [MQTT-3.3.2-6]
	}
	return dst
}
