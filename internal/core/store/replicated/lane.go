package replicated

import (
	"math"

	"github.com/myelin-mqtt/myelin/internal/core/route"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// heavyWork is the work from which a message takes the lane; see blockWork.
const heavyWork = 64

// entered is an encoded record on its way into a block.
type entered struct {
	encoded   []byte
	completer store.Completer // may be nil
	token     uint64
	source    uint64 // see record.source
	work      int
	urgent    bool
	message   bool // the record publishes one
	last      bool // it waits for all records before it
}

// lane holds back messages for very many sessions, so that other clients can pass them. The later records of their
// connections wait behind them. Each block that the writer sends lets blockWork of them in.
type lane struct {
	waiting    []entered
	sources    map[uint64]int // counts them
	bytes      int
	broadcasts int                       // counts those with the work of one
	matches    *route.Cache[*subscriber] // nil: all messages count as light
}

// ownSource is the source of the messages that the node itself publishes.
const ownSource = math.MaxUint64

// source returns the epoch of the connection whose records this one must not overtake, or ownSource, or 0.
func (r *record) source() uint64 {
	if r.epoch == 0 && r.kind == kindPublish {
		return ownSource
	}
	return max(r.epoch, r.replaces)
}

// work estimates the work of a record.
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

// takes adds a record to the lane if it has this much work or has to wait for another, and reports whether it did.
func (l *lane) takes(x entered, work int) bool {
	if x.work < work && (len(l.waiting) == 0 || (!x.last && l.sources[x.source] == 0)) {
		return false
	}
	if x.work >= broadcastFrom {
		l.broadcasts++
	}
	x.encoded = append([]byte(nil), x.encoded...)
	l.waiting = append(l.waiting, x)
	l.bytes += len(x.encoded)
	if x.source != 0 {
		put(&l.sources, x.source, l.sources[x.source]+1)
	}
	return true
}

// release passes on the first records, until they have this much work.
func (l *lane) release(work int, to func(entered)) {
	for len(l.waiting) > 0 && work > 0 {
		x := l.waiting[0]
		l.waiting[0], l.waiting, l.bytes, work = entered{}, l.waiting[1:], l.bytes-len(x.encoded), work-x.work
		if x.work >= broadcastFrom {
			l.broadcasts--
		}
		if l.sources[x.source] > 1 {
			l.sources[x.source]--
		} else {
			delete(l.sources, x.source)
		}
		to(x)
	}
}
