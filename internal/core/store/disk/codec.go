package disk

import (
	"encoding/binary"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// The last byte of a key says whether the record holds a group's targets or a message. The values make the targets sort
// before the group's first message.
const (
	kindTargets = 0
	kindMessage = 1
)

// errShort means that a record is truncated or contains an impossible value.
var errShort = store.ErrDamaged

func appendMessageKey(dst []byte, lsn uint64, kind byte) []byte {
	return append(binary.BigEndian.AppendUint64(append(dst, 'm'), lsn), kind)
}

const messageKeySize = 10

func messageKey(lsn uint64, kind byte) []byte {
	return appendMessageKey(make([]byte, 0, messageKeySize), lsn, kind)
}

func sidKey(prefix byte, sid uint64) []byte {
	return binary.BigEndian.AppendUint64(append(make([]byte, 0, 32), prefix), sid)
}

func idKey(prefix byte, sid uint64, id uint16) []byte {
	return binary.BigEndian.AppendUint16(sidKey(prefix, sid), id)
}

func filterKey(sid uint64, filter string) []byte { return append(sidKey('u', sid), filter...) }

// userKey returns the database key under which a session's user name is stored. It has the form of a subscription key,
// so that the name is deleted along with the subscriptions. Its filter is empty, so it cannot clash with a real
// subscription.
func userKey(sid uint64) []byte { return sidKey('u', sid) }

func isUserKey(key []byte) bool { return len(key) == 9 && key[0] == 'u' }

// connectionKey returns the database key under which a session's store.Connection is stored. It has the form of a
// subscription key, so that the record is deleted along with the subscriptions. Its filter is invalid, so it cannot
// clash with a real subscription.
func connectionKey(sid uint64) []byte { return filterKey(sid, "\x00") }

func isConnectionKey(key []byte) bool { return len(key) == 10 && key[0] == 'u' && key[9] == 0 }

func retainedKey(name []byte) []byte { return append([]byte{'r'}, name...) }

// messageHead is the size of the header before the packet: version and time.
const messageHead = 5

func messageSize(m *packet.Publish) int { return messageHead + len(m.Bytes()) + len(m.Note()) }

func appendMessage(dst []byte, m *packet.Publish) []byte {
	dst = binary.BigEndian.AppendUint32(append(dst, byte(m.Version())), m.At)
	return append(append(dst, m.Bytes()...), m.Note()...)
}

// parseMessage decodes a message. It copies v.
func parseMessage(v []byte) (*packet.Publish, error) {
	if len(v) < messageHead {
		return nil, errShort
	}
	m, err := store.ParseMessage(v[messageHead:], packet.Version(v[0]))
	if err != nil {
		return nil, err
	}
	m.At = binary.BigEndian.Uint32(v[1:])
	return m, nil
}

// appendTargets appends the group's targets record to b. That record says how many entries the group has, and which
// sessions receive each written message. The parameter live lists the indexes of the entries that must be written.
func (g *group) appendTargets(b []byte, live []uint32) []byte {
	b = binary.AppendUvarint(b, uint64(len(g.entries)))
	b = binary.AppendUvarint(b, uint64(len(live)))
	for _, i := range live {
		x := &g.entries[i]
		b = appendTargets(b, uint64(i), uint32(store.MessageSize(x.m)), g.targets[x.t0:x.t1])
	}
	for _, i := range live {
		b = appendPropertySize(b, uint64(i), len(g.entries[i].m.Props()))
	}
	return b
}

// appendPropertySize appends the index of a message and the size of its MQTT 5 properties, if it has any. These pairs
// end the targets record. Older versions neither write nor read them.
func appendPropertySize(b []byte, place uint64, size int) []byte {
	if size == 0 {
		return b
	}
	return binary.AppendUvarint(binary.AppendUvarint(b, place), uint64(size))
}

// appendTargets appends the index, size and targets of one message.
func appendTargets(b []byte, place uint64, size uint32, to []target) []byte {
	b = binary.AppendUvarint(b, place)
	b = binary.AppendUvarint(b, uint64(size))
	b = binary.AppendUvarint(b, uint64(len(to)))
	for i := range to {
		b = to[i].append(b)
	}
	return b
}

// eachTarget decodes v, the targets record of a group, and calls f for every target. The argument place is the index of
// the target's message within the group. eachTarget returns how many entries the group has, which is at least 1.
func eachTarget(v []byte, f func(place uint64, size uint32, sid uint64, h deliveryOpts)) (n uint64, err error) {
	return parseTargets(v, f, func(uint64, int) {})
}

// parseTargets is like eachTarget. After the last target it calls properties for each message that has properties.
func parseTargets(
	v []byte, f func(place uint64, size uint32, sid uint64, h deliveryOpts), properties func(place uint64, size int),
) (n uint64, err error) {
	r := reader{b: v}
	n = r.uint()
	for range r.count() {
		place := r.uint()
		size := uint32(r.uint())
		for range r.count() {
			sid, h := r.target()
			if !r.bad {
				f(place, size, sid, h)
			}
		}
	}
	for len(r.b) > 0 && !r.bad {
		place := r.uint()
		size := r.uint()
		if r.bad || place >= n || size > packet.MaxSize {
			return 0, errShort
		}
		properties(place, int(size))
	}
	if r.bad || n == 0 {
		return 0, errShort
	}
	return n, nil
}

func (t *target) append(b []byte) []byte {
	b = binary.AppendUvarint(append(b, t.head()), t.q.sid)
	return t.appendRest(b)
}

// reader decodes a record. After an error, it returns zero values.
type reader struct {
	b   []byte
	bad bool
}

func (r *reader) uint() uint64 {
	x, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.bad = true
		r.b = nil
		return 0
	}
	r.b = r.b[n:]
	return x
}

// count reads the length of a list. It rejects a length above the number of remaining bytes.
func (r *reader) count() int {
	n := r.uint()
	if n > uint64(len(r.b)) {
		r.bad = true
		r.b = nil
		return 0
	}
	return int(n)
}

func (r *reader) byte() byte {
	if len(r.b) == 0 {
		r.bad = true
		return 0
	}
	x := r.b[0]
	r.b = r.b[1:]
	return x
}

func (r *reader) bytes(n int) []byte {
	if n > len(r.b) {
		r.bad = true
		r.b = nil
		return nil
	}
	x := r.b[:n]
	r.b = r.b[n:]
	return x
}

// target reads a target: the number of the session and the properties of the delivery.
func (r *reader) target() (sid uint64, t deliveryOpts) {
	head := r.byte()
	sid = r.uint()
	t.read(head, r)
	return sid, t
}

// span is a range of numbers, including both ends.
type span struct{ first, last uint64 }

// appendCursor appends the session's cursor to b. The cursor says which messages the session has finished: all messages
// up to a certain message number, plus the later ranges among those that it has handed out. The caller holds mu.
func (q *queue) appendCursor(b []byte) []byte {
	last := q.floor() - 1
	b = binary.AppendUvarint(b, last)
	if q.w == nil {
		return b
	}
	for _, x := range q.w.handedOut[q.w.begin:] {
		if x.done && x.lsn > last {
			b = appendSpan(b, last, span{x.lsn, x.end})
			last = x.end
		}
	}
	return b
}

// appendSpan appends a range to a cursor whose last number is given.
func appendSpan(b []byte, last uint64, s span) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(b, s.first-last), s.last-s.first)
}

// parseCursor decodes a cursor, which says which messages a session has finished. It returns the message number up to
// which all messages are finished, and the later ranges that are finished too.
func parseCursor(v []byte) (last uint64, beyond []span, err error) {
	r := reader{b: v}
	last = r.uint()
	at := last
	for len(r.b) > 0 {
		s := span{first: at + r.uint()}
		s.last = s.first + r.uint()
		at = s.last
		beyond = append(beyond, s)
	}
	if r.bad {
		return 0, nil, errShort
	}
	return last, beyond, nil
}

// The flags of a session's record.
const (
	sessionWill  = 1
	sessionArmed = 2
	sessionLeft  = 4  // the will has an origin: address and listener
	sessionGrant = 8  // the client that left the will had a grant
	sessionIDs   = 16 // a numbering follows the client identifier; from format 6 on
)

// appendRecord appends the record of the session.
func (q *queue) appendRecord(b []byte) []byte {
	bits := byte(sessionIDs)
	w := q.will()
	if w != nil {
		bits |= sessionWill
		if w.Address != "" || w.Listener != "" {
			bits |= sessionLeft
		}
		if w.Granted {
			bits |= sessionGrant
		}
	}
	if q.armed() {
		bits |= sessionArmed
	}
	b = append(b, bits)
	b = binary.AppendUvarint(b, uint64(q.expiry))
	b = binary.AppendUvarint(b, uint64(q.detached))
	b = binary.AppendUvarint(b, uint64(q.size))
	b = append(b, q.ClientID()...)
	n := q.numbering()
	for _, x := range []uint64{uint64(n.lastID), n.savedAt, n.resendUpTo} {
		b = binary.AppendUvarint(b, x)
	}
	if w == nil {
		return b
	}
	b = binary.AppendUvarint(b, uint64(w.Delay))
	if bits&sessionLeft != 0 {
		for _, s := range []string{w.Address, w.Listener} {
			b = binary.AppendUvarint(b, uint64(len(s)))
			b = append(b, s...)
		}
	}
	return appendMessage(b, w.Msg)
}

// parseRecord decodes the record of a session.
func (q *queue) parseRecord(v []byte) (n numbering, err error) {
	r := reader{b: v}
	bits := r.byte()
	q.expiry = uint32(r.uint())
	q.detached = uint32(r.uint())
	q.setID(string(r.bytes(r.count())))
	n.lastID = legacyID
	if bits&sessionIDs != 0 {
		n = numbering{lastID: uint16(r.uint()), savedAt: r.uint(), resendUpTo: r.uint(), reserves: q.detached == 0}
	}
	if bits&sessionWill != 0 && !r.bad {
		w := &store.Will{Delay: uint32(r.uint()), Granted: bits&sessionGrant != 0}
		if bits&sessionLeft != 0 {
			w.Address = string(r.bytes(r.count()))
			w.Listener = string(r.bytes(r.count()))
		}
		if r.bad {
			return n, errShort
		}
		if w.Msg, err = parseMessage(r.b); err != nil {
			return n, err
		}
		q.setWill(w)
		q.arm(bits&sessionArmed != 0)
	}
	if r.bad {
		return n, errShort
	}
	return n, nil
}
