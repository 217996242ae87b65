// Package held orders the messages of one connected client. A message reaches the client either directly from its
// publisher or later from the store, and a Queue holds a message back that would overtake an older message:
//
//   - A direct message with QoS 0 waits for older stored messages, as long as the client's window has room for them.
//   - If it was published with RETAIN, it waits for all older messages; see states.go.
//   - A message that a full disk or its size keeps out of the store waits for all stored messages.
//   - A stored message with QoS 0 waits for older messages with QoS 1 or 2 that are queued in memory.
//   - After a SUBSCRIBE, new messages wait for the retained messages; see retained.go.
//
// The package has no clock, lock or I/O. The broker asks which message is next, and sends that message.
package held

import (
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// Session tells a Queue about the client's messages that are outside the Queue.
type Session interface {
	// WindowFull reports whether a new message with QoS 1 or 2 would have to wait for an acknowledgement.
	WindowFull() bool
	// HasQueued reports whether messages with QoS 1 or 2 wait in memory for room in the window.
	HasQueued() bool
	// AwaitsStore reports whether the next message of the window waits until the store has its packet identifier.
	AwaitsStore() bool
	// StoreTail returns an LSN above all messages that the store has yet to return, or 0 if there are none.
	StoreTail() uint64
	// StoreQueued returns the number of messages in the store's queue.
	StoreQueued() int
}

// hasUnsent reports whether a message with QoS 1 or 2 waits in the session's memory.
func hasUnsent(s Session) bool { return s.HasQueued() || s.AwaitsStore() }

// Direct is a message that does not come from the store.
type Direct[O any] struct {
	Msg *packet.Publish
	// Tail places the message among the stored messages: a stored message is older if its LSN is below Tail.
	Tail uint64
	// Options say how to send the message. The Queue does not read them.
	Options O
	// SubIDs and SubID are the subscription identifiers of the message, as in store.Delivery.
	SubIDs *[]uint32
	SubID  uint32
	QoS    packet.QoS
	// Bypass means that the message belongs in the store, which could not take it.
	Bypass bool

	// Parks means that the message is a state which has to wait for acknowledgements; see MustPark.
	Parks bool

	// waitsForWindow keeps a message behind older messages even while the window is full.
	waitsForWindow bool
}

// Queue has the held messages of one client. The zero value is empty. A Queue is not safe for concurrent use.
//
// Invariants:
//
//   - Each message that was added leaves exactly once, through PopDirect, PopStored or Disconnect.
//   - Direct messages leave in the order in which they were added, and so do stored messages.
//   - No direct message leaves before an older stored message in the Queue.
//   - bytes, reliable and reliableBytes are sums over the messages in the Queue.
//   - updates has only messages that are in the Queue, and is nil unless forRetained is set.
type Queue[O any] struct {
	direct []Direct[O]
	stored []store.Delivery
	// popped is the number of messages that have been popped from direct. So popped+i is a stable sequence number for
	// direct[i].
	popped int
	// reached is an LSN. The store has returned all messages below it.
	reached uint64

	bytes         int // the memory of all messages
	largest       int // the memory of the largest message that was ever added
	reliable      int // the number of direct messages with QoS 1 or 2
	reliableBytes int // their topics and payloads

	// forRetained is set while a SUBSCRIBE is in progress. Messages at or after the mark in since then wait for the
	// retained messages.
	forRetained bool
	since       Mark[O]
	searching   bool // the broker may find more retained messages
	found       bool // the broker has found at least one retained message
	replays     int  // the retained messages that were queued in the store, and that the store has yet to return
	updates     updatesByTopic

	parked parked
}

// memoryOf estimates the memory that a held message takes.
func memoryOf(m *packet.Publish) int { return int(store.WholeSize(m)) + 64 }

func (q *Queue[O]) countMemory(m *packet.Publish) {
	q.bytes += memoryOf(m)
	q.largest = max(q.largest, memoryOf(m))
}

// AddDirect holds a direct message.
func (q *Queue[O]) AddDirect(d Direct[O]) {
	d.Tail = max(d.Tail, q.reached)
	if d.QoS == 0 {
		updatesRetained := q.forRetained && d.Msg.Retain()
		d.waitsForWindow = d.Bypass || updatesRetained || d.Parks
	} else {
		d.waitsForWindow = d.Bypass
		q.reliable++
		q.reliableBytes += int(store.MessageSize(d.Msg))
	}
	if q.forRetained {
		q.updates.add(update{message: d.Msg, place: uint64(q.popped + len(q.direct)), tail: d.Tail, subIDs: d.SubIDs, subID: d.SubID})
	}
	q.parked.add(d.Msg, d.Parks, d.Bypass)
	q.direct = append(q.direct, d)
	q.countMemory(d.Msg)
}

// Reach records that the store has returned all messages below an LSN. Before the broker calls OfferStored for a
// message, it calls Reach with that message's LSN and sends what Next releases.
func (q *Queue[O]) Reach(lsn uint64) { q.reached = lsn }

// OfferStored holds back the stored message d if it has to wait, and reports whether it did so. If the result is false,
// the broker sends d at once. If d is a retained message, OfferStored may replace it with an older message of the same
// topic; see SendsFirst. The time is in Unix seconds.
func (q *Queue[O]) OfferStored(s Session, d *store.Delivery, now uint32) (isHeld bool) {
	q.reached = d.LSN + 1
	forRetained := q.storedWaits(d.LSN)
	if forRetained && d.Flags&qos.Replay != 0 {
		q.replays--
		if first := q.SendsFirst(d.Msg, d.QoS, d.SubID, d.LSN, now); first != nil {
			d.Msg = first
			d.QoS = min(d.QoS, first.QoS())
			return false
		}
	}
	if d.QoS > 0 && d.Flags&qos.Shared != 0 { // another member of the group may have to take the message
		return false
	}
	followsDirect := q.reliable+q.parked.states > 0 && q.direct[0].Tail <= d.LSN
	if !forRetained && !followsDirect && len(q.stored) == 0 && !wouldOvertake(s, d) {
		return false
	}
	q.stored = append(q.stored, *d)
	q.countMemory(d.Msg)
	if forRetained {
		q.updates.add(update{message: d.Msg, stored: true, place: d.LSN, tail: d.LSN, subIDs: d.SubIDs, subID: d.SubID})
	}
	return true
}

// wouldOvertake reports whether a stored message would pass messages in the session's memory. Only a message with QoS 0
// can do that, because it needs no place in the window.
func wouldOvertake(s Session, d *store.Delivery) bool { return d.QoS == 0 && hasUnsent(s) }

// Source says which kind of message is next.
type Source uint8

// The results of Next and Oldest.
const (
	None       Source = iota // no message may leave
	FromDirect               // call PopDirect
	FromStored               // call PopStored
)

// Next returns the source of the next message that may be sent. idle means that the broker has offered all messages
// that it has fetched from the store.
func (q *Queue[O]) Next(s Session, idle bool) Source {
	if len(q.direct) > 0 && !q.directWaits() && !q.followsStored(s, &q.direct[0], idle) {
		if s.AwaitsStore() || (q.direct[0].waitsForWindow && s.HasQueued()) {
			return None
		}
		return FromDirect
	}
	if q.Blocked() && !wouldOvertake(s, &q.stored[0]) {
		return FromStored
	}
	return None
}

// followsStored reports whether a direct message has to wait for an older stored message, in the Queue or in the store.
func (q *Queue[O]) followsStored(s Session, d *Direct[O], idle bool) bool {
	switch {
	case len(q.stored) > 0:
		return d.Tail > q.stored[0].LSN
	case d.Tail <= q.reached:
		return false
	case !idle: // the broker may have fetched an older message
		return true
	case s.StoreTail() == 0:
		return false
	}
	// A client that acknowledges nothing still gets its messages with QoS 0.
	return d.waitsForWindow || (!s.WindowFull() && (q.parked.states == 0 || d.QoS > 0))
}

// Oldest returns the source of the oldest message, even if that message should wait.
func (q *Queue[O]) Oldest() Source {
	switch {
	case len(q.stored) > 0 && (len(q.direct) == 0 || q.direct[0].Tail > q.stored[0].LSN):
		return FromStored
	case len(q.direct) > 0:
		return FromDirect
	}
	return None
}

// PopDirect removes and returns the first direct message.
func (q *Queue[O]) PopDirect() Direct[O] {
	d := q.direct[0]
	q.updates.remove(update{message: d.Msg, place: uint64(q.popped)})
	q.direct[0] = Direct[O]{}
	q.direct = q.direct[1:]
	q.popped++
	q.uncount(&d)
	return d
}

func (q *Queue[O]) uncount(d *Direct[O]) {
	q.bytes -= memoryOf(d.Msg)
	q.parked.remove(d.Parks)
	if d.QoS > 0 {
		q.reliable--
		q.reliableBytes -= int(store.MessageSize(d.Msg))
	}
}

// PopStored removes and returns the first stored message.
func (q *Queue[O]) PopStored() store.Delivery {
	d := q.stored[0]
	q.updates.remove(update{message: d.Msg, stored: true, place: d.LSN})
	q.stored[0] = store.Delivery{}
	q.stored = q.stored[1:]
	q.bytes -= memoryOf(d.Msg)
	return d
}

// Disconnect ends the wait for retained messages, and removes each direct message for which drop returns true. The
// remaining messages stay for the next connection.
func (q *Queue[O]) Disconnect(drop func(Direct[O]) bool) {
	q.StopWaitingForRetained()
	q.searching = false
	q.direct = slices.DeleteFunc(q.direct, func(d Direct[O]) bool {
		dropped := drop(d)
		if dropped {
			q.uncount(&d)
		}
		return dropped
	})
}

// Blocked reports whether the first stored message waits for a reason other than a SUBSCRIBE. The broker then fetches
// no more messages from the store.
func (q *Queue[O]) Blocked() bool { return len(q.stored) > 0 && !q.storedWaits(q.stored[0].LSN) }

// Done reports whether the Queue can be discarded: it is empty, and no SUBSCRIBE is in progress.
func (q *Queue[O]) Done() bool { return len(q.direct)+len(q.stored) == 0 && !q.forRetained }

// Bytes returns the memory that the messages take.
func (q *Queue[O]) Bytes() int { return q.bytes }

// Exceeds reports whether the messages take more than limit bytes. The largest message does not count, so that one
// message of any size can wait.
func (q *Queue[O]) Exceeds(limit int) bool { return q.bytes-q.largest > limit }

// Reliable returns the number and the size of the direct messages with QoS 1 or 2.
func (q *Queue[O]) Reliable() (messages, bytes int) { return q.reliable, q.reliableBytes }

// Stored returns the number of stored messages.
func (q *Queue[O]) Stored() int { return len(q.stored) }

// Messages returns all held messages. q may be nil.
func (q *Queue[O]) Messages() (all []*packet.Publish) {
	if q == nil {
		return nil
	}
	for _, d := range q.direct {
		all = append(all, d.Msg)
	}
	for _, d := range q.stored {
		all = append(all, d.Msg)
	}
	return all
}
