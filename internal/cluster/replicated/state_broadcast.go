package replicated

import (
	"cmp"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/route"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/topic"
)

// A message for very many absent clients is stored once, and later blocks add it to their queues. A session catches up
// before anything else changes its queue or its subscriptions. So it gets the same messages in the same order as if
// the block had queued them.

const (
	// broadcastFrom is the least number of absent subscribers that makes a message a broadcast.
	broadcastFrom = 8 << 10
	// manyBroadcasts is the number of pending broadcasts at which the writers delay further broadcasts. At four times
	// that number, the state also postpones releasing lost connections.
	manyBroadcasts = 16
)

// broadcast is a message that some absent clients have yet to get.
type broadcast struct {
	message        *message
	kind           sess.Kind
	allFull        bool      // see session.Offer
	free           sess.Room // likewise; zero before format 9
	freeAfterGrace sess.Room // likewise; zero before format 14
	queueQoS0      bool      // the rule at its place in the log
	unchecked      bool      // see noteUnchecked
	own            uint64    // the number of the session that has published it, or 0
	forbidden      []uint64  // see record

	topic string // it is not stored
}

func bySerial(b *broadcast, serial uint64) int { return cmp.Compare(b.message.serial, serial) }

// awaitsBroadcasts reports whether adding a broadcast message to the queue of s may be deferred to a later block. That
// is true only for absent clients. Connected clients and forwards get every message at once.
func (s *session) awaitsBroadcasts() bool { return s.node == nil && !s.isForward() }

func (t target) awaitsBroadcast() bool {
	return t.options.flags&store.Shared == 0 && t.session.awaitsBroadcasts()
}

func (st *state) addBroadcast(m *message, kind sess.Kind, own *session, forbidden []uint64) {
	b := &broadcast{message: m, kind: kind, queueQoS0: st.rules.QueueQoS0, forbidden: forbidden, topic: m.topic()}
	o := st.offer(m.size(), kind)
	b.allFull = o.AllFull
	b.free = o.Free
	b.freeAfterGrace = o.FreeAfterGrace
	if own != nil {
		b.own = own.number
	}
	st.reference(m)
	st.work += st.bounds.broadcastFrom
	st.broadcasts = append(st.broadcasts, b)
	st.unsaved.broadcasts = append(st.unsaved.broadcasts, m.serial)
}

// continueRound continues the pass that queues pending broadcasts for all sessions. When the pass ends, the broadcasts
// that existed at its start are complete, and are removed.
func (st *state) continueRound() {
	if len(st.broadcasts) == 0 {
		return
	}
	if st.round == 0 {
		st.round = 1
		st.roundUpTo = st.serial
	}
	st.visit(&st.round, func(s *session) bool {
		st.catchUp(s)
		return true
	})
	st.trim(st.step)
	for st.round == 0 && len(st.broadcasts) > 0 && st.broadcasts[0].message.serial <= st.roundUpTo {
		m := st.broadcasts[0].message
		st.broadcasts[0] = nil
		st.broadcasts = st.broadcasts[1:]
		st.unsaved.broadcasts = append(st.unsaved.broadcasts, m.serial)
		st.unreference(m)
	}
}

// hurryRound continues the round with whatever is left of the work that the block's records may do.
func (st *state) hurryRound() {
	before := st.limit
	st.limit = st.bounds.stepWork * (blockWork / stepWork)
	st.continueRound()
	st.limit = before
}

// catchUp gives a session the broadcasts that it has yet to get. It changes no other session.
func (st *state) catchUp(s *session) {
	if len(st.broadcasts) == 0 || !s.awaitsBroadcasts() {
		return
	}
	first, _ := slices.BinarySearchFunc(st.broadcasts, s.caughtUp+1, bySerial)
	var found route.Result[*subscriber]
	matched := false
	name := ""
	for _, b := range st.broadcasts[first:] {
		if b.topic != name {
			found = st.subscriptionsFor(s, b.topic)
			name = b.topic
		}
		if len(found.Subs) > 0 {
			matched = true
			st.giveBroadcast(s, b, &found)
		}
	}
	if matched {
		st.work += sessionWork
		st.skipBroadcasts(s)
	}
}

// skipBroadcasts marks all pending broadcasts as handled for s.
func (st *state) skipBroadcasts(s *session) {
	if len(st.broadcasts) > 0 {
		s.caughtUp = st.serial
		st.unsaved.session(s)
	}
}

// subscriptionsFor returns the unshared subscriptions of s that match the topic name. The result is valid until the
// next call.
func (st *state) subscriptionsFor(s *session, name string) route.Result[*subscriber] {
	st.work += 1 + s.subs.len()/looksPerWork
	st.matching = st.matching[:0]
	for filter := range s.subs.filters() {
		if !isShared(filter) && topic.Match(filter, name) {
			st.matching = append(st.matching, s.routeSub(s.subs.get(filter)))
		}
	}
	return route.Combine(st.matching)
}

func (st *state) giveBroadcast(s *session, b *broadcast, found *route.Result[*subscriber]) {
	m := b.message
	st.work++
	if s.isIn(b.forbidden) {
		return
	}
	o := sess.Offer{Size: m.size(), Kind: b.kind, AllFull: b.allFull, Free: b.free, FreeAfterGrace: b.freeAfterGrace}
	var buffer [2]messageCopy
	copies := st.appendCopies(buffer[:0], &routed{found, m.qos, m.retain, b.queueQoS0}, &found.Subs[0], s.number == b.own)
	if len(copies) > 0 {
		st.keepPromise(s, m)
	}
	if slices.ContainsFunc(copies, func(c messageCopy) bool { return !c.queued }) {
		st.missOffline(s, m) // first, as without a broadcast: the last copy decides the outcome
	}
	for _, c := range copies {
		if !c.queued {
			continue
		}
		st.openCopy(s, m)
		queued := st.enqueue(m, target{s, c.options}, o)
		if queued && b.unchecked && st.writer.name == st.self {
			st.effects.unchecked = append(st.effects.unchecked, unchecked{s, s.queue.end() - 1, st.outline(m)})
		}
	}
}

// broadcast writes or reads the row of a broadcast. l is used only for reading.
func (c *codec) broadcast(b *broadcast, l *loader) {
	if !c.reading {
		number(c, &b.message.serial)
	} else if b.message = l.readReference(c); b.message == nil {
		c.fail(store.ErrDamaged)
	}
	number(c, &b.kind)
	c.flag(&b.allFull)
	c.flag(&b.queueQoS0)
	c.flag(&b.unchecked)
	number(c, &b.own)
	growsAfterGrace := b.freeAfterGrace != sess.Room{}
	hasRoom := growsAfterGrace || b.free != sess.Room{}
	if c.more(hasRoom || len(b.forbidden) > 0) {
		list(c, &b.forbidden, number)
	}
	if c.more(hasRoom) {
		c.room(&b.free)
	}
	if c.more(growsAfterGrace) {
		c.room(&b.freeAfterGrace)
	}
}

func (c *codec) room(r *sess.Room) {
	number(c, &r.Messages)
	number(c, &r.Bytes)
	number(c, &r.Overhead)
}
