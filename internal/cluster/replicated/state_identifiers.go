package replicated

import (
	"cmp"
	"math"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// The packet identifier of a message is computed from its serial in the queue. So all nodes know the identifier without
// a log record, even if the node that sent the message has failed.

// idBefore returns the packet identifier of the queue entry before serial, or 0 if serial is 0.
func idBefore(serial uint64) uint16 { return qos.Advance(0, serial) }

// packetID returns the packet identifier of the entry with this serial.
func (o deliveryOptions) packetID(serial uint64) uint16 {
	if o.qos == 0 {
		return 0
	}
	return cmp.Or(o.id, idBefore(serial+1))
}

// markPossiblySent handles a connection that ended without a record from its node. That node may have sent any queued
// message, so all are marked for resending. QoS 1 messages that precede a recorded in-flight message become in-flight
// too, so that they are resent in their original order [MQTT-4.6.0-1].
func (st *state) markPossiblySent(s *session) {
	st.closeDirect(s, outcome.BrokerFailed)
	if !st.marksPossiblySent() || s.isForward() {
		return
	}
	s.resendBelow = s.queue.end()
	var newest uint64
	var inUse map[uint16]bool
	for serial, f := range s.inflight {
		put(&inUse, f.id, true)
		if serial != importedSerial(f.id) {
			newest = max(newest, serial)
		}
	}
	for serial, e := range s.queue.all() {
		id := e.packetID(serial)
		if serial >= newest || inUse[id] || e.qos != 1 {
			return
		}
		inUse[id] = true
		st.sent(s, serial, id, 0, e.qos)
	}
}

// at returns the delivery options for the queue entry with the given serial. A QoS 1 entry with a serial below
// resendBelow may already have reached the client. Its options then include store.Resend and an explicit packet
// identifier, so that the identifier survives if the entry gets a new serial.
func (o deliveryOptions) at(serial, resendBelow uint64) deliveryOptions {
	if serial < resendBelow && o.qos == 1 { // a message with QoS 2 is recorded before it is sent
		o.id = o.packetID(serial)
		o.flags |= store.Resend
	}
	return o
}

// mayHaveSent reports whether an earlier connection may have sent a message that is still queued.
func (s *session) mayHaveSent(serial uint64, e entry) bool {
	return e.flags&store.Resend != 0 || (serial < s.resendBelow && e.qos < 2)
}

// sent records that a message is in flight with the given packet identifier and store.Outbound.Rank. A full queue may
// have dropped the message after the broker fetched it for sending. For QoS 2 the identifier is recorded even then,
// because it is still in use.
func (st *state) sent(s *session, serial uint64, id, rank uint16, q packet.QoS) {
	f, known := s.inflight[serial]
	if !known {
		f = flight{entry: st.remove(s, serial).entry, id: id}
	}
	if known || f.message != nil || q == 2 {
		f.rank = cmp.Or(rank, f.rank)
		put(&s.inflight, serial, f)
	}
}

// importedSerial returns a placeholder serial for an imported packet identifier that has no message. No queue entry has
// such a serial.
func importedSerial(id uint16) uint64 { return math.MaxUint64 - uint64(id) }

// outbounds returns the messages in flight in the order of sending, without their contents.
func (s *session) outbounds() []store.Outbound {
	var imported, out []store.Outbound
	for serial, f := range s.inflight {
		o := store.Outbound{LSN: serial, ID: f.id, Rank: f.rank, PubrecSeen: f.message == nil}
		if serial == importedSerial(f.id) {
			imported = append(imported, o)
		} else {
			out = append(out, o)
		}
	}
	slices.SortFunc(out, store.BySending)
	return append(inOrderOfIDs(imported), out...)
}

// inOrderOfIDs sorts messages by packet identifier. Identifiers wrap around, so the result starts after the largest
// gap.
func inOrderOfIDs(out []store.Outbound) []store.Outbound {
	slices.SortFunc(out, func(a, b store.Outbound) int { return cmp.Compare(a.ID, b.ID) })
	first := 0
	largest := uint16(0)
	for i, o := range out {
		if gap := o.ID - out[(i+len(out)-1)%len(out)].ID; gap > largest {
			first = i
			largest = gap
		}
	}
	return slices.Concat(out[first:], out[:first])
}
