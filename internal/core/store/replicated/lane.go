package replicated

import (
	"math"

	"github.com/myelin-mqtt/myelin/internal/core/route"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// heavyWork is the estimated work at which a record counts as expensive and has to wait in the writer's lane. The unit
// is one message for one session.
const heavyWork = 64

// pendingRecord is an encoded record that has not been added to a block yet.
type pendingRecord struct {
	encoded      []byte
	completer    store.Completer // may be nil
	token        uint64
	source       uint64 // see record.source
	work         int
	urgent       bool
	part         bool  // of a large message
	messageBytes int64 // of the message that the record publishes, with all its parts; otherwise 0
	last         bool  // it waits for all records before it
}

// lane is a queue that delays expensive messages, so that the records of other clients can overtake them.
// Later records of the same connection wait in the lane too, which keeps their order. For each block, the writer
// releases records worth about blockWork. The writer's lock guards the lane.
type lane struct {
	waiting    []pendingRecord
	sources    map[uint64]int // the number of waiting records from each source
	bytes      int
	broadcasts int                       // the number of waiting records whose work is at least broadcastFrom
	parts      int                       // the number of waiting parts
	matches    *route.Cache[*subscriber] // nil: all messages count as light
}

// ownSource is the source of the messages that the node itself publishes.
const ownSource = math.MaxUint64

// source identifies the sequence of records within which r must keep its order. It is the epoch of a connection,
// ownSource for a message from the node itself, or 0 if the order does not matter.
func (r *record) source() uint64 {
	if r.epoch == 0 && r.kind == kindPublish {
		return ownSource
	}
	return max(r.epoch, r.replaces)
}

// work estimates the cost of applying r. The unit is one message for one session.
func (l *lane) work(r *record) int {
	switch {
	case l.matches == nil:
	case r.kind == kindPublish || r.kind == kindPublishWill || (r.kind == kindSettleWill && r.msg != nil):
		return 1 + len(l.matches.Find(r.msg.Topic()).Subs)
	case r.presence != "":
		return presenceWork + len(l.matches.Find([]byte(r.presence)).Subs)
	case r.kind == kindClaim || r.kind == kindDetach || r.kind == kindSubscribe:
		return sessionWork
	}
	return 1
}

// tryAdd adds x to the lane if x has to wait, and reports whether it did. A record has to wait if it is expensive, or
// if it must not overtake a record in the lane.
func (l *lane) tryAdd(x pendingRecord, expensive bool) bool {
	if !expensive && (len(l.waiting) == 0 || (!x.last && l.sources[x.source] == 0)) {
		return false
	}
	if x.work >= broadcastFrom {
		l.broadcasts++
	}
	if x.part {
		l.parts++
	}
	x.encoded = append([]byte(nil), x.encoded...)
	l.waiting = append(l.waiting, x)
	l.bytes += len(x.encoded)
	if x.source != 0 {
		put(&l.sources, x.source, l.sources[x.source]+1)
	}
	return true
}

// release removes records from the front of the lane and passes each to the callback. It stops when their total
// estimated cost reaches the parameter work.
func (l *lane) release(work int, to func(pendingRecord)) {
	for len(l.waiting) > 0 && work > 0 {
		x := l.waiting[0]
		l.waiting[0] = pendingRecord{}
		l.waiting = l.waiting[1:]
		l.bytes -= len(x.encoded)
		work -= x.work
		if x.work >= broadcastFrom {
			l.broadcasts--
		}
		if x.part {
			l.parts--
		}
		if l.sources[x.source] > 1 {
			l.sources[x.source]--
		} else {
			delete(l.sources, x.source)
		}
		to(x)
	}
}
