package packet

import (
	"encoding/binary"
	"slices"
)

// Message is an application message as a plain struct. It has the fields of a PUBLISH that do not depend on the
// connection.
type Message struct {
	Topic   string
	Payload []byte
	QoS     QoS
	Retain  bool

	// PayloadFormat is 1 if the payload is UTF-8 text, and 0 if it is unspecified.
	PayloadFormat byte
	// Expiry is the Message Expiry Interval in seconds, valid if HasExpiry is set.
	Expiry    uint32
	HasExpiry bool
	// ContentType and ResponseTopic are absent if empty.
	ContentType, ResponseTopic string
	// Correlation is absent if nil. An empty, non-nil slice counts as present.
	Correlation []byte
	User        []UserProperty
}

// NewPublish encodes m as an MQTT 5.0 Publish that has its own memory. now is the current time in seconds, from which
// the expiry interval counts. If m is invalid, NewPublish returns the error from Check.
func NewPublish(m *Message, now uint32) (*Publish, error) {
	if err := m.Check(); err != nil {
		return nil, err
	}
	p := new(Publish)
	p.Renew(m, now)
	return p, nil
}

// Renew overwrites p with the message m, reusing p's memory. now is the current time in seconds. p must come from
// NewPublish and must not be used by anyone else, and m must have passed Check.
func (p *Publish) Renew(m *Message, now uint32) {
	o := PublishOpts{QoS: m.QoS, Retain: m.Retain, Expiry: m.Expiry}
	b := p.b[:0]
	if n := SizeMessage(m, V5, o); n > cap(b) {
		b = make([]byte, 0, n)
	}
	p.locate(AppendMessage(b, m, V5, o), V5)
	p.At = now
}

// Check returns an *Error if m cannot be sent as an MQTT 5.0 PUBLISH.
func (m *Message) Check() error {
	switch {
	case m.QoS > ExactlyOnce:
		return errPublishQoS
	case m.Topic == "":
		return errTopicEmpty // [MQTT-4.7.3-1]
	case max(len(m.Topic), len(m.ContentType), len(m.ResponseTopic), len(m.Correlation)) > maxField:
		return errTextLong
	case m.PayloadFormat > 1:
		return inProperty(PropPayloadFormat, errPropBool)
	case !validString(bytesOf(m.ContentType)):
		return inProperty(PropContentType, errUTF8)
	case checkTopic(bytesOf(m.ResponseTopic)) != nil: // [MQTT-3.3.2-14]
		return inProperty(PropResponseTopic, errResponse)
	}
	for i := range m.User { // [MQTT-1.5.7-1]
		u := &m.User[i]
		if max(len(u.Key), len(u.Value)) > maxField {
			return errTextLong
		}
		if !validString(bytesOf(u.Key)) || !validString(bytesOf(u.Value)) {
			return inProperty(PropUser, errUTF8)
		}
	}
	if SizeMessage(m, V5, PublishOpts{QoS: m.QoS}) > MaxRemaining {
		return errTooLarge
	}
	return checkTopic(bytesOf(m.Topic)) // [MQTT-3.3.2-1] [MQTT-3.3.2-2]
}

// AppendMessage encodes m for one receiver and appends it to dst, with the same result as NewPublish followed by
// AppendPublish. m must have passed Check.
func AppendMessage(dst []byte, m *Message, v Version, o PublishOpts) []byte {
	n, props := o.bodySize(len(m.Topic), m.propsSize(), len(m.Payload), v)
	w := writer{b: o.appendHead(dst, n)}
	if o.omitTopic(v) {
		w.u16(0)
	} else {
		w.text(m.Topic)
	}
	if o.QoS > 0 {
		w.u16(o.ID)
	}
	if v >= V5 {
		w.varint(props)
		m.propsLeft(&w, o.Expiry)
		w.b = o.appendProps(w.b)
	}
	if o.NoPayload {
		return w.b
	}
	return append(w.b, m.Payload...)
}

// SizeMessage returns the size of the packet that AppendMessage produces, including the payload.
func SizeMessage(m *Message, v Version, o PublishOpts) int {
	n, _ := o.bodySize(len(m.Topic), m.propsSize(), len(m.Payload), v)
	return 1 + varintLen(n) + n
}

// propsSize returns the number of bytes that props writes.
func (m *Message) propsSize() int {
	if m.plain() {
		return 0
	}
	w := writer{count: true}
	m.props(&w)
	return w.n
}

// plain reports whether the message has no properties, as is the case for most messages.
func (m *Message) plain() bool {
	return m.PayloadFormat == 0 && !m.HasExpiry && m.ContentType == "" && m.ResponseTopic == "" && m.Correlation == nil && len(m.User) == 0
}

// props writes the properties that PUBLISH and the will have in common.
func (m *Message) props(w *writer) { m.propsLeft(w, m.Expiry) }

// propsLeft writes the properties of m. The last argument is the remaining expiry interval, which is written instead of
// m.Expiry.
func (m *Message) propsLeft(w *writer, left uint32) {
	if m.plain() {
		return
	}
	if m.PayloadFormat != 0 {
		w.propU8(PropPayloadFormat, m.PayloadFormat)
	}
	if m.HasExpiry {
		w.propU32(PropMessageExpiry, left)
	}
	w.propText(PropContentType, m.ContentType)
	w.propText(PropResponseTopic, m.ResponseTopic)
	w.propData(PropCorrelationData, m.Correlation)
	w.propUser(m.User)
}

// set stores one property.
func (m *Message) set(p *propReader) {
	switch p.id {
	case PropPayloadFormat:
		m.PayloadFormat = byte(p.num)
	case PropMessageExpiry:
		m.Expiry = p.num
		m.HasExpiry = true
	case PropContentType:
		m.ContentType = string(p.val)
	case PropResponseTopic:
		m.ResponseTopic = string(p.val)
	case PropCorrelationData:
		m.Correlation = clone(p.val)
	case PropUser:
		p.common(nil, &m.User)
	}
}

// Message decodes the packet into a new Message. Everything is copied.
func (p *Publish) Message() *Message {
	m := new(Message)
	p.Decode(m)
	return m
}

// Decode decodes the packet into m, overwriting every field. m shares no memory with the packet afterwards. If m.Topic
// already equals the packet's topic, the string is kept to save an allocation.
func (p *Publish) Decode(m *Message) { p.decode(m, clone(p.Payload())) }

// View is like Decode, but m.Payload shares the memory of the packet.
func (p *Publish) View(m *Message) { p.decode(m, slices.Clip(p.Payload())) }

// decode fills m from the packet, and sets m.Payload to payload.
func (p *Publish) decode(m *Message, payload []byte) {
	topic := m.Topic
	if topic != string(p.Topic()) {
		topic = string(p.Topic())
	}
	*m = Message{Topic: topic, Payload: payload, QoS: p.QoS(), Retain: p.Retain(), Expiry: p.expiry, HasExpiry: p.expiryAt != 0}
	for id, v := range p.Properties() {
		switch id {
		case PropPayloadFormat:
			m.PayloadFormat = v[0]
		case PropContentType:
			m.ContentType = string(v)
		case PropResponseTopic:
			m.ResponseTopic = string(v)
		case PropCorrelationData:
			m.Correlation = clone(v)
		case PropUser:
			n := 2 + int(binary.BigEndian.Uint16(v))
			m.User = append(m.User, UserProperty{string(v[2:n]), string(v[n+2:])})
		}
	}
}

// describe adds the properties to l.
func (m *Message) describe(l *line) {
	l.addIf(m.PayloadFormat != 0, "utf8")
	l.addIf(m.HasExpiry, "expiry %d s", m.Expiry)
	l.text("type", m.ContentType)
	l.text("reply", m.ResponseTopic)
	l.addIf(m.Correlation != nil, "correlation 0x%x", m.Correlation)
	l.user(m.User)
}
