package broker

import (
	"github.com/myelin-mqtt/myelin/internal/core/route"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// A message of a shared subscription belongs to its group until a member has acknowledged it. This file chooses the
// member whose queue gets it, and handover.go moves it to another one.

// choice holds the inputs for choosing which member of a shared subscription gets a message.
type choice struct {
	route.Choice
	group   *route.Group[*session]
	msg     *packet.Publish
	readers readCheck
	key     uint64               // for Random and Sticky
	planned map[*session]backlog // what the members are about to get; nil unless the message is handed on
}

// backlog counts the messages and bytes that wait for a session.
type backlog struct{ messages, bytes int }

// pick returns the member that gets a message, or nil.
func (w *worker) pick(c *choice) *route.Sub[*session] {
	// Checking a queue takes its lock. The first choice usually has room, so check the other queues only if it is full.
	strategy := route.Strategy(w.opts.Shared)
	sub := c.group.Pick(strategy, c.key, func(sub *route.Sub[*session]) int { return w.rank(c, sub, c.Offered) })
	if sub == nil || c.Offered || !w.isFull(c, sub) {
		return sub
	}
	return c.group.Pick(strategy, c.key, func(sub *route.Sub[*session]) int { return w.rank(c, sub, true) })
}

// rank returns the rank of a member for route.Group.Pick. If checkRoom is false, the member's queue is assumed to have
// room.
func (w *worker) rank(c *choice, sub *route.Sub[*session], checkRoom bool) int {
	load := int(sub.To.load.Load())
	if load == route.Never || (load < 0 && (c.Offered || c.msg.QoS() == 0)) { // spares the access rules
		return route.Never
	}
	m := route.Member{
		Load: load, Connected: load >= 0, Keeps: sub.Queues(uint8(c.msg.QoS()), false, false),
		MayRead: w.mayRead(sub.To, c.msg.Topic(), c.readers),
	}
	if c.planned != nil {
		m.Load += c.planned[sub.To].messages
		m.MayRead = m.MayRead && !w.b.outcomeRulesOut(sub.To, c.msg)
	}
	m.Full = checkRoom && m.MayRead && w.isFull(c, sub)
	m.Grows = m.Full && !c.Offered && w.grows(c, sub)
	return c.Rank(m)
}

// grows reports whether the full queue of a member may exceed its limit to take the message as part of a burst.
func (w *worker) grows(c *choice, sub *route.Sub[*session]) bool {
	s := sub.To
	if storesFor(c.group, sub) {
		queue, ok := s.store.(store.Grower)
		return ok && queue.Grows(c.msg)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.reachable() {
		return false
	}
	limits := w.b.memoryQueues.limits(w.opts, s)
	free := w.b.memoryQueues.freeBurstRoom(w.opts, &limits, s)
	return s.out.Grows(&limits, sess.Offer{Size: int(store.MessageSize(c.msg)), QoS: c.msg.QoS(), Free: free})
}

// isFull reports whether the queue of a member has no room for a message.
func (w *worker) isFull(c *choice, sub *route.Sub[*session]) bool {
	stored := storesFor(c.group, sub)
	if !c.Offered {
		if c.msg.QoS() == 0 || sub.QoS == 0 { // the message would not be queued
			return false
		}
		if !stored && c.planned == nil && sub.To.load.Load() < waitingLoad { // the queue is empty
			return false
		}
	}
	return w.lacksRoom(c, sub, int(store.MessageSize(c.msg)))
}

// lacksRoom measures the queue of a member, and reports whether it is too full for a message of this size.
func (w *worker) lacksRoom(c *choice, sub *route.Sub[*session], size int) bool {
	s := sub.To
	b := c.planned[s]
	limits := w.opts.limits()
	if storesFor(c.group, sub) {
		limits = limits.With(s.storedQuota(w.opts))
		n, bytes := s.store.Queued()
		b.messages += n
		b.bytes += bytes
	} else if !w.addBacklog(s, &b, &limits, sub.QoS == 0) {
		return true
	}
	if c.Offered {
		return !limits.Spare(b.messages, b.bytes, size)
	}
	return limits.Full(b.messages, b.bytes, size)
}

// addBacklog adds the size of a group member's in-memory queue to b, and sets *limits to the limits of that queue. It
// returns false if the member subscribes with QoS 0 and has too much unsent output to take another message.
func (w *worker) addBacklog(s *session, b *backlog, limits *sess.Limits, qos0 bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case !s.reachable():
	case qos0 && s.io != nil && s.io.Queued() > burstRoom:
		s.io.NotifyDrained()
		return false
	default:
		b.messages += s.out.Send.Queued()
		b.bytes += s.out.Send.QueueBytes
		*limits = w.b.memoryQueues.fit(w.opts, s)
	}
	return true
}

// storesFor reports whether a member gets the messages of its group through the store. If any member is durable, the
// other members use the store too. Otherwise a crash could lose a message that the durable member could have received.
func storesFor(g *route.Group[*session], sub *route.Sub[*session]) bool {
	return sub.Opts&route.Durable != 0 || (sub.Opts&route.Spooled != 0 && g.Durable())
}

// spool gives a session that is not durable a queue in the store, for the messages of its shared subscriptions.
// storesFor explains why.
func (c *conn) spool() {
	s := c.s
	k := c.b.optional.keeper
	if k == nil || s.store != nil {
		return
	}
	r := store.ClaimRequest{ClientID: s.ClientID()}
	var kept store.KeptWill
	will := s.lastWill()
	if will != nil {
		r.Will = will.Will
		r.User = c.describe().Username
		kept = will.stored
	}
	q := k.KeepQueue(r, kept, &storeSink{c, s})
	if q == nil {
		return
	}
	if will != nil {
		will.stored = nil
	}
	s.mu.Lock()
	q.SetQuota(s.memoryQuota(c.b.options()))
	s.store = q
	s.spooled = true
	s.mu.Unlock()
}

// picked is the member of a shared subscription that was chosen for a new message.
type picked struct {
	group   *route.Group[*session]
	member  *route.Sub[*session] // nil: there is none
	changes uint64               // handovers.changes before the choice
	stored  bool                 // it is one of the targets
	sawFull bool
}

// pickMember chooses the member of g that gets a new message, and appends it to m.to.picked. A member that gets the
// message from the store is also added to m.to.targets.
func (w *worker) pickMember(g *route.Group[*session], m *publication) {
	c := choice{group: g, msg: m.msg, readers: m.readers, key: w.random()}
	if w.opts.Shared == Sticky && m.from != nil {
		c.key = w.b.hash(m.from.ClientID())
	}
	k := picked{group: g, changes: w.b.handovers.changes.Load()}
	k.member = w.pick(&c)
	k.sawFull = c.SawFull
	if sub := k.member; sub != nil && m.msg.QoS() > 0 && sub.QoS > 0 && storesFor(g, sub) {
		k.stored = true
		m.to.targets = append(m.to.targets, targetOf(sub, m.msg, g.Tag()))
		if l := sub.To.load.Load(); l >= 0 { // an estimate until its own loop updates the load
			sub.To.load.CompareAndSwap(l, l+1)
		}
	}
	m.to.picked = append(m.to.picked, k)
}

// deliverToMembers delivers a message to the chosen members that do not get it from the store, and reports whether any
// group has taken it.
func (w *worker) deliverToMembers(m *publication) (matched bool) {
	var missed []store.Move
	for _, k := range m.to.picked {
		if k.member == nil {
			w.b.recordDrop(nil, m.msg, DropNoMember)
			continue
		}
		if k.stored && m.oversized {
			w.deliverOversized(k.member, m)
			matched = true
			continue
		}
		taken := k.stored && !m.bypass
		if !taken {
			taken = w.deliver(k.member, m, k.group.Tag())
		}
		if taken {
			w.b.handovers.recheck(k.member.To, k.changes, k.sawFull)
		} else { // it has just disconnected
			d := store.Delivery{Msg: w.keep(m.msg, &m.copies), LSN: noLSN, Group: k.group.Tag()}
			missed = append(missed, store.Move{Delivery: d, Taken: true, Holder: k.member.To.ClientID()})
		}
		matched = true
	}
	if missed != nil {
		w.handOnMissed(missed)
	}
	return matched
}

// random is a xorshift generator. It only has to spread load.
func (w *worker) random() uint64 {
	w.seed ^= w.seed << 13
	w.seed ^= w.seed >> 7
	w.seed ^= w.seed << 17
	return w.seed
}
