package mosquittodb

import (
	"encoding/binary"
	"fmt"
	"math"
	"strings"
	"unicode/utf8"

	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// record is one record of the file. The table lists each kind with the byte offsets of its fields. Numbers are
// big-endian, except that message identifiers and times use the byte order of the machine that wrote the file.
//
//	1 configuration  0 last identifier, 8 clean end, 9 size of an identifier
//	2 message        0 identifier, 8 expiry time, 16 size of the payload, 20 packet identifier,
//	                 22 size of the publisher's identifier, 24 of its user name, 26 of the topic, 28 port,
//	                 30 QoS, 31 retain; 32 publisher, user name, topic, payload, properties
//	3 delivery       0 message, 8 packet identifier, 10 size of the client identifier, 12 QoS, 13 state,
//	                 14 retain in the upper and DUP in the lower half, 15 direction (1: to the client);
//	                 16 client identifier, properties
//	4 retained       0 message
//	5 subscription   0 subscription identifier, 4 size of the client identifier, 6 of the filter, 8 QoS,
//	                 9 other options; 12 client identifier, filter
//	6 client         0 expiry time, 8 expiry interval, 12 last packet identifier, 14 size of the client
//	                 identifier, and in version 6: 16 port, 18 size of the user name; then both
//
// After an error the methods read zeros, and the first error stays.
type record struct {
	at   int64 // its offset in the file
	kind uint32
	body []byte
	rest []byte // the part of body that has not been read
	err  error
}

const (
	kindConfig = iota + 1
	kindMessage
	kindDelivery
	kindRetained
	kindSubscription
	kindClient
)

// Sizes of the fixed part before the strings of each kind.
const (
	configSize       = 10
	messageSize      = 32
	deliverySize     = 16
	retainedSize     = 8
	subscriptionSize = 12
	client5Size      = 16
	client6Size      = 20
)

// id decodes a message identifier as little-endian. A file from a big-endian machine can still be imported, because
// identifiers are only compared with each other. The drawback is that its identifiers sort in the wrong order, so a
// message queued for several sessions may be stored more than once.
func id(b []byte) uint64 { return binary.LittleEndian.Uint64(b) }

// unixTime decodes a Unix time of unknown byte order. It takes the smaller interpretation, because the wrong order
// gives a huge number.
func unixTime(b []byte) int64 {
	return int64(min(binary.LittleEndian.Uint64(b), binary.BigEndian.Uint64(b), math.MaxInt64))
}

func size16(b []byte, at int) int { return int(binary.BigEndian.Uint16(b[at:])) }

// fail marks the record as damaged.
func (r *record) fail(format string, args ...any) {
	if r.err == nil {
		r.err = &Fault{r.at, fmt.Sprintf(format, args...)}
	}
}

// fixed returns the fixed-size part at the start of the record's body.
func (r *record) fixed(size int) []byte {
	if len(r.body) < size {
		r.fail("a record of kind %d has %d bytes, and needs %d", r.kind, len(r.body), size)
		return make([]byte, size)
	}
	r.rest = r.body[size:]
	return r.body[:size]
}

// next reads one of the strings after the fixed part.
func (r *record) next(size int) (part []byte) {
	if size > len(r.rest) {
		r.fail("a record is shorter than its parts")
	}
	if r.err == nil {
		part = r.rest[:size]
		r.rest = r.rest[size:]
	}
	return part
}

// message decodes a message record. It returns the message, its arrival time and its expiry time. Both times are in
// Unix seconds, and an expiry time of 0 means never. The argument is the arrival time to assume if the file records
// none. The payload shares memory with the record.
func (r *record) message(received int64) (m packet.Message, at, expires int64, err error) {
	b := r.fixed(messageSize)
	size := binary.BigEndian.Uint32(b[16:])
	if size > packet.MaxRemaining {
		r.fail("a payload has %d bytes", size)
	}
	r.next(size16(b, 22) + size16(b, 24)) // the publisher and its user name
	name := r.next(size16(b, 26))
	payload := r.next(int(size))
	if p := r.properties(); p != nil {
		p.Decode(&m)
	}
	m.Topic = string(name)
	m.Payload = payload
	m.QoS = packet.QoS(b[30])
	m.Retain = b[31] != 0
	at = arrival(id(b), received)
	expires = unixTime(b[8:])
	m.HasExpiry = expires > 0
	m.Expiry = uint32(max(0, min(expires-at, math.MaxUint32)))
	if err := m.Check(); err != nil {
		r.fail("message to %q: %v", m.Topic, err)
	}
	return m, at, expires, r.err
}

// Since Mosquitto 2.1, a message identifier encodes the message's arrival time. It has 10 bits for the broker, 31 bits
// for the seconds since idEpoch, and 23 bits for the fraction of a second. Earlier versions use a simple counter.
const (
	idEpoch = 1_637_168_273
	firstID = 1_672_531_200 // 2023; a lower number is a count
)

// arrival extracts the arrival time from a message identifier. If the identifier has no plausible time, it returns the
// second argument.
func arrival(id uint64, unknown int64) int64 {
	if at := idEpoch + int64(id>>23&math.MaxInt32); at >= firstID && at <= unknown {
		return at
	}
	return unknown
}

// properties parses the rest of the record as MQTT properties, by wrapping them in a dummy PUBLISH. It returns nil if
// there are none.
func (r *record) properties() *packet.Publish {
	if len(r.rest) == 0 || r.err != nil {
		return nil
	}
	b := binary.AppendUvarint([]byte{byte(packet.PUBLISH) << 4}, uint64(len(r.rest)+3))
	head := len(b)
	b = append(append(b, 0, 1, 't'), r.rest...)
	p := new(packet.Publish)
	if err := p.Parse(b, head, packet.V5); err != nil {
		r.fail("properties: %v", err)
		return nil
	}
	if len(p.Payload()) > 0 {
		r.fail("there is data after the properties")
	}
	return p
}

// States of a delivery.
const (
	resendQoS1  = 2 // it is sent again after a reconnect
	waitPuback  = 3
	publishing  = 4 // QoS 2: the client has the message, or will receive it with the same identifier
	waitPubrec  = 5
	resendRel   = 6 // its PUBREC has arrived
	waitPubrel  = 7 // the same for a message from the client
	waitPubcomp = 9
	sendPubrec  = 10
	maxState    = 11 // queued
)

// delivery is a message in transit to or from a client.
type delivery struct {
	message uint64
	number  uint64 // in the order of all queues, see number
	sub     uint32 // subscription identifier, 0: none
	id      uint16 // packet identifier
	qos     packet.QoS
	state   byte
	retain  bool
}

// sent reports whether d is a QoS 2 delivery that is already in flight, and so must keep its packet identifier.
func (d *delivery) sent() bool {
	inFlight := d.state == publishing || d.state == waitPubrec || d.recorded()
	return d.qos == packet.ExactlyOnce && d.id != 0 && inFlight
}

// awaitsPuback reports whether d is a QoS 1 delivery that the client may have received.
func (d *delivery) awaitsPuback() bool {
	return d.qos == packet.AtLeastOnce && (d.state == resendQoS1 || d.state == waitPuback)
}

// recorded reports whether the client's PUBREC has arrived.
func (d *delivery) recorded() bool { return d.state == resendRel || d.state == waitPubcomp }

func (r *record) delivery() (client string, d delivery, out bool, err error) {
	b := r.fixed(deliverySize)
	client = string(r.next(size16(b, 10)))
	d = delivery{message: id(b), id: binary.BigEndian.Uint16(b[8:]), qos: packet.QoS(b[12]), state: b[13], retain: b[14]>>4 != 0}
	if d.qos > packet.ExactlyOnce || d.state > maxState || b[15] > 1 {
		r.fail("a queued message of client %q has QoS %d, state %d and direction %d", client, d.qos, d.state, b[15])
	}
	if p := r.properties(); p != nil {
		if v, ok := p.Property(packet.PropSubscriptionID); ok {
			n, _ := binary.Uvarint(v)
			d.sub = uint32(n)
		}
	}
	return client, d, b[15] == 1, r.err
}

type subscription struct {
	disk.SubLine
	client string
	parsed topic.Filter
}

func (r *record) subscription() (s subscription, err error) {
	b := r.fixed(subscriptionSize)
	s.client = string(r.next(size16(b, 4)))
	s.Filter = string(r.next(size16(b, 6)))
	s.ID = binary.BigEndian.Uint32(b)
	s.QoS = packet.QoS(b[8])
	options := packet.SubOptions(b[9])
	s.NoLocal = options.NoLocal()
	s.RetainAsPublished = options.RetainAsPublished()
	if s.parsed, err = topic.ParseFilter(s.Filter); err != nil || s.QoS > 2 || s.ID > packet.MaxRemaining {
		r.fail("subscription of client %q to %q with QoS %d and identifier %d", s.client, s.Filter, s.QoS, s.ID)
	}
	return s, r.err
}

// client decodes a session record. For a client without a user name, Mosquitto 2.0 writes the previous session's user
// name instead. Such a stale name is recognized by being too long, with a zero byte where it should end.
func (r *record) client(version uint32) (*session, error) {
	b := r.fixed(client5Size)
	clientSize := size16(b, 14)
	userSize := 0
	port := 0
	if version > 5 {
		longer := r.fixed(client6Size)
		port = size16(longer, 16)
		userSize = size16(longer, 18)
		padding := len(r.rest) - clientSize - userSize // none from 32-bit machines that align to 4 bytes
		if padding != 4 && padding != 0 {
			r.fail("a client's record has %d bytes, and its parts do not fit", len(r.body))
		}
		r.next(padding)
	}
	client := string(r.next(clientSize))
	user, _, stale := strings.Cut(string(r.next(userSize)), "\x00")
	if !utf8.ValidString(client) || strings.ContainsRune(client, 0) || !utf8.ValidString(user) {
		r.fail("client %q or its user %q is not valid text", client, user)
	}
	return &session{id: client, user: user, port: port, stale: stale, ends: unixTime(b), expiry: binary.BigEndian.Uint32(b[8:])}, r.err
}
