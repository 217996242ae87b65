package replicated

import (
	"cmp"
	"slices"

	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// target is a session that a message is queued for.
type target struct {
	session *session
	options deliveryOptions
}

// publish delivers the message in r to the subscriptions that exist at this point in the log. The parameter from is the
// publisher's session, or nil if the message does not come from a client.
func (st *state) publish(r *record, from *session, kind sess.Kind) error {
	p := r.msg
	a := store.Arrival{Msg: p, Logged: true}
	if from != nil {
		a.Publisher = from.clientID
	}
	st.targets = st.targets[:0]
	own := from
	if r.willOf != nil && st.appliesNoLocalToWills() {
		own = r.willOf
	}
	found := matched{tracked: r.tracking != nil}
	st.match(&found, &a, own, r.forbidden, st.rules.Queue.MayRefuse(kind) || found.tracked)
	if err := st.refusal(p, kind); err != nil {
		return err
	}
	var plan rowsPlanned
	if found.tracked {
		plan = st.planRows(&r.tracking.Head, &found)
		if !st.ledger.Fits(st.promised+plan.cost, r.tracking.MaxSize) {
			return store.ErrLedgerFull
		}
	}
	if found.broadcast {
		st.targets = slices.DeleteFunc(st.targets, target.awaitsBroadcast)
	}
	if from != nil && r.id != 0 {
		put(&from.inbound, r.id, struct{}{})
		st.unsaved.session(from)
	}
	m := st.newMessage(p, st.now)
	st.stamp(m, cmp.Or(a.Publisher, r.sender), r.tracking)
	if found.tracked {
		st.reference(m) // so that the state knows its ID, even if no queue takes it
		defer st.unreference(m)
		st.beginTracking(r.tracking, m, &found, plan)
	}
	if found.shared {
		m.forbid(r.forbidden)
	}
	fits := true
	if p.Retain() && (!st.rules.NoRetain || r.presence != "") {
		fits = st.retain(m)
	}
	if found.broadcast {
		st.addBroadcast(m, kind, own, r.forbidden)
	}
	st.enqueueAll(m, st.targets, kind)
	st.effects.arrivals = append(st.effects.arrivals, a)
	if !found.any && !p.Retain() {
		return store.ErrUnmatched
	}
	r.onlyHistories = !found.beyondHistories && !p.Retain()
	if !fits && kind == sess.Refusable {
		return store.ErrNotRetained
	}
	return nil
}

// stamp gives a new message its note, if it is tracked or a forward gets it. A message that is published again without
// its head loses its ID, because the ledger has reserved no rows for it.
func (st *state) stamp(m *message, publisher string, tracking *store.Tracking) {
	s := store.Stamp{Millis: st.wall, Position: m.serial, Publisher: publisher}
	if tracking != nil {
		s.Millis = tracking.Head.Published
		s.ID = tracking.Head.ID
	}
	isForward := func(t target) bool { return t.session.isForward() }
	if tracking != nil || store.IsTracked(m.publish) || slices.ContainsFunc(st.targets, isForward) {
		m.publish = s.On(m.publish)
	}
}

// matched summarizes the subscriptions that match a message.
type matched struct {
	any             bool
	beyondHistories bool // some belong to no history
	shared          bool
	broadcast       bool // so many subscribers are absent that the message becomes one
	noMember        bool // a shared subscription has no member that can take it

	// The lists are filled only if tracked was set.
	tracked     bool
	subscribers []*session // they have matching subscriptions that are not shared
	members     []*session // shared subscriptions have chosen them
	unqueued    []*session // once for each copy that bypasses the queue
}

// note adds a session to one of the lists of m.
func (m *matched) note(list *[]*session, s *session) {
	if m.tracked {
		*list = append(*list, s)
	}
}

// match finds the recipients of a.Msg, and fills result, st.targets, a.Direct and a.Members.
//
// The parameter own is the publisher's session, whose subscriptions with No Local are skipped [MQTT-3.8.3-3]. If the
// message becomes a broadcast, absent subscribers may be left out of st.targets, unless the parameter all is true.
func (st *state) match(result *matched, a *store.Arrival, own *session, forbidden []uint64, all bool) {
	found := st.matches.Find(a.Msg.Topic())
	m := routed{&found.Result, a.Msg.QoS(), a.Msg.Retain(), st.rules.QueueQoS0}
	direct := len(st.effects.direct)
	var buffer [2]messageCopy
	var groups []*group
	absent := 0
	for i := range found.Subs {
		s := found.Subs[i].To.session
		if s == nil {
			groups = append(groups, found.Subs[i].To.group)
			continue
		}
		if result.broadcast && !all && found.Subs[i].To.away {
			continue
		}
		if s.ended || s.isIn(forbidden) {
			continue
		}
		queued := len(st.targets)
		copies := st.appendCopies(buffer[:0], &m, &found.Subs[i], s == own)
		if len(copies) == 0 {
			continue
		}
		result.any = true
		result.beyondHistories = result.beyondHistories || !s.isHistory()
		result.note(&result.subscribers, s)
		for _, c := range copies {
			o := c.options
			if c.queued {
				st.targets = append(st.targets, target{s, o})
				continue
			}
			result.note(&result.unqueued, s)
			if h := s.handle; h != nil {
				x := store.Direct{To: h.sink, SubIDs: o.subIDs, Tail: h.Tail(), SubID: o.subID, Flags: o.flags}
				st.effects.direct = append(st.effects.direct, x)
			}
		}
		if (len(st.targets) > queued || result.tracked) && s.awaitsBroadcasts() { // a row is work, too
			absent++
			result.broadcast = absent >= st.bounds.broadcastFrom && st.worksInSteps()
		}
	}
	a.Direct = st.effects.direct[direct:]
	slices.SortFunc(groups, byName)
	for _, g := range groups {
		switch t := st.pickMember(g, choiceFor(a.Msg, a.Publisher, forbidden)); {
		case t.options.qos > 0:
			st.targets = append(st.targets, t)
			result.note(&result.members, t.session)
		case t.session == nil || t.session.node == nil:
			st.reportDrop(nil, a.Msg, store.NoMember)
			result.noMember = true
		default:
			result.note(&result.members, t.session)
			result.note(&result.unqueued, t.session)
			if t.session.handle != nil {
				a.Members = append(a.Members, g.member(t.session))
			}
		}
	}
	result.shared = len(groups) > 0
	result.any = result.any || result.shared
	result.beyondHistories = result.beyondHistories || result.shared
}

// retain replaces or removes the retained message of a topic. [MQTT-3.3.1-5] [MQTT-3.3.1-6] [MQTT-3.3.1-7]
func (st *state) retain(m *message) (fits bool) {
	name := string(m.publish.Topic())
	if len(m.publish.Payload()) == 0 {
		st.removeRetained(name)
		return true
	}
	st.retainedIndex.IgnoresProperties = !st.countsRetainedProperties()
	st.retainedIndex.LacksMargin = !st.hasRetainedMargin()
	if stored, _ := st.retainedIndex.SetRetained(m.publish); !stored {
		st.reportDrop(nil, m.publish, store.RetainedFull)
		st.removeRetained(name)
		return false
	}
	st.reference(m)
	st.unretain(st.retained[name])
	st.retained[name] = m
	m.retained = true
	st.unsaved.retained[name] = struct{}{}
	return true
}

func (st *state) removeRetained(name string) {
	if m := st.retained[name]; m != nil {
		st.retainedIndex.RemoveRetained(name)
		st.unretain(m)
		delete(st.retained, name)
		st.unsaved.retained[name] = struct{}{}
	}
}

// correctTimes recomputes the local arrival time of all messages in memory. It is needed because a node learns the
// cluster's current time only when it reaches the end of the log.
func (st *state) correctTimes() {
	correct := func(m *message) {
		if m != nil && m.publish != nil && m.publish.At != st.localSecond(m.at) {
			p := *m.publish // a copy, because other goroutines may be reading the packet
			p.At = st.localSecond(m.at)
			m.publish = &p
		}
	}
	for _, m := range st.retained {
		correct(m)
		st.retainedIndex.SetRetained(m.publish)
	}
	for _, b := range st.broadcasts {
		correct(b.message)
	}
	for _, s := range st.byNumber {
		for _, e := range s.queue.entries {
			correct(e.message)
		}
		for _, f := range s.inflight {
			correct(f.message)
		}
	}
}
