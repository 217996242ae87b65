package packet

import "bytes"

// Subscribe is a SUBSCRIBE packet.
type Subscribe struct {
	ID      uint16
	SubID   uint32 // Subscription Identifier for all filters; 0 means none. 5.0 only
	Filters []Subscription
	User    []UserProperty // 5.0 only
}

// Subscription is a topic filter with its options. Parse checks only that the filter is valid UTF-8; use
// topic.ParseFilter to check its grammar.
type Subscription struct {
	Filter  string
	Options SubOptions
}

// SubOptions is the byte after a topic filter. Before 5.0 it contains only the QoS.
type SubOptions uint8

// The flags of SubOptions. Combine them with a QoS and a Retain Handling value shifted left by RetainHandlingShift.
const (
	NoLocal             SubOptions = 1 << 2
	RetainAsPublished   SubOptions = 1 << 3
	RetainHandlingShift            = 4
)

// QoS returns the highest QoS that the client accepts.
func (o SubOptions) QoS() QoS { return QoS(o & 3) }

// NoLocal reports whether the client does not want its own messages.
func (o SubOptions) NoLocal() bool { return o&NoLocal != 0 }

// RetainAsPublished reports whether the RETAIN flag of forwarded messages must be kept as published.
func (o SubOptions) RetainAsPublished() bool { return o&RetainAsPublished != 0 }

// RetainHandling returns when retained messages are sent: 0 on every SUBSCRIBE, 1 only for a new subscription, 2 never.
func (o SubOptions) RetainHandling() byte { return byte(o >> RetainHandlingShift & 3) }

// String describes the options, such as "q1 no-local as-published handling 2".
func (o SubOptions) String() string {
	var l line
	l.add("%v", o.QoS())
	l.addIf(o.NoLocal(), "no-local")
	l.addIf(o.RetainAsPublished(), "as-published")
	l.addIf(o.RetainHandling() != 0, "handling %d", o.RetainHandling())
	return l.String()
}

// check checks the options of one filter.
func (o SubOptions) check(filter []byte, v Version) error {
	if v < V5 {
		switch {
		case o&^3 != 0:
			return errSubReserved // [MQTT3-3.8.3-4]
		case o == 3:
			return errSubQoS3
		}
		return nil
	}
	switch {
	case o>>6 != 0:
		return errSubReserved // [MQTT-3.8.3-5]
	case o&3 == 3:
		return errSubQoS5
	case o.RetainHandling() == 3:
		return errSubRetain
	case o.NoLocal() && bytes.HasPrefix(filter, []byte("$share/")):
		return errSubShareNL // [MQTT-3.8.3-4]
	}
	return nil
}

// Parse decodes b, which must be exactly one packet as found by Frame, with a fixed header of hdr bytes. Errors are
// *Error.
func (s *Subscribe) Parse(b []byte, hdr int, v Version) error {
	*s = Subscribe{}
	r := reader{b: b[hdr:]}
	s.ID = r.id()
	if v >= V5 {
		ps := r.props(in(SUBSCRIBE))
		for ps.next() {
			switch ps.id {
			case PropSubscriptionID:
				s.SubID = ps.num
			default:
				ps.common(nil, &s.User)
			}
		}
		if ps.err != nil {
			return ps.err
		}
	}
	if r.err == nil && len(r.b) == 0 {
		return errNoFilters // [MQTT-3.8.3-2]
	}
	for len(r.b) > 0 {
		filter := field(&r, "topic filter", r.text) // [MQTT-3.8.3-1]
		o := SubOptions(field(&r, "subscription options", r.u8))
		if r.err != nil {
			break
		}
		if err := o.check(filter, v); err != nil {
			return err
		}
		s.Filters = append(s.Filters, Subscription{string(filter), o})
	}
	return r.end()
}

// Type returns SUBSCRIBE.
func (s *Subscribe) Type() Type { return SUBSCRIBE }

// Append implements Packet.
func (s *Subscribe) Append(dst []byte, v Version) []byte {
	return appendTo(dst, SUBSCRIBE.first(), s, v)
}

// Length implements Packet.
func (s *Subscribe) Length(v Version) int { return lengthOf(s, v) }

func (s *Subscribe) body(w *writer, v Version) {
	w.u16(s.ID)
	mask := SubOptions(3)
	if v >= V5 {
		mask = 0xFF
		w.section(s)
	}
	for _, f := range s.Filters {
		w.text(f.Filter)
		w.u8(byte(f.Options & mask))
	}
}

func (s *Subscribe) props(w *writer) {
	if s.SubID != 0 {
		w.u8(byte(PropSubscriptionID))
		w.varint(int(min(s.SubID, MaxRemaining)))
	}
	w.propUser(s.User)
}

// String describes the packet, such as `SUBSCRIBE m5 sub 7 "a/+" q1, "b" q0 no-local`.
func (s *Subscribe) String() string {
	var l line
	l.add("SUBSCRIBE m%d", s.ID)
	l.addIf(s.SubID != 0, "sub %d", s.SubID)
	for i, f := range s.Filters {
		if i > 0 {
			l.WriteByte(',')
		}
		l.add("%q %v", f.Filter, f.Options)
	}
	l.user(s.User)
	return l.String()
}
