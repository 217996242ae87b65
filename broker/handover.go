package broker

import (
	"math"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/internal/core/route"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// handover is one pass over the messages of a session, which moves messages of shared subscriptions to other members of
// their groups. It proceeds in steps, first through memory and then through the store. One goroutine uses it at a time.
//
// A message either has to leave the session, or is only offered: it moves if a connected member has room to spare.
type handover struct {
	from   *session // nil: the messages are in no queue
	stored store.Session
	groups []*route.Group[*session] // the groups that the session is a member of, or was until it ended
	state  sess.Holder
	// endedGroups are the tags of the groups that have ended with the session. A new group of the same name does not
	// get their messages.
	endedGroups []uint32

	room       map[*route.Group[*session]]groupRoom // the cache of hasSpareRoom; nil unless messages are offered
	offers     map[uint32]bool                      // by tag: a member has room for offered messages; 0 stands for any group
	onlyOffers bool                                 // an earlier search has moved all that had to leave

	begun    bool   // the messages in memory were looked at
	next     uint64 // where the search of the store continues
	finished bool
	moved    bool
	blocked  bool // a connected member had no room
}

// readSource reads the current state and the groups of the session that the messages come from.
func (x *handover) readSource(b *Broker) {
	s := x.from
	s.mu.Lock()
	subs := slices.Clone(s.subs.All())
	x.stored = s.store
	x.state = sess.Holder{Ended: s.ended(), Connected: s.connection() != nil}
	s.mu.Unlock()
	if b.shape.routesInStore() { // the store itself moves the messages of absent and ended sessions
		x.state = sess.Holder{Connected: true}
	}
	x.groups = b.groupsOf(subs)
}

// maxOldTag is the highest group tag that older releases have stored. Such a tag does not identify a group reliably.
const maxOldTag = math.MaxUint16

// fate decides whether a message stays in the session, has to leave, or is offered to other members. group is the tag
// of its shared subscription, and sent says whether the message was already sent to the client.
func (x *handover) fate(group uint32, q packet.QoS, sent bool) sess.Fate {
	h := x.state
	h.Member = group <= maxOldTag || slices.ContainsFunc(x.groups, func(g *route.Group[*session]) bool { return g.Tag() == group })
	return h.Fate(q, sent)
}

// groupOf returns the group that a message belongs to, or nil if the group no longer exists.
func (x *handover) groupOf(w *worker, d *store.Delivery) *route.Group[*session] {
	if slices.Contains(x.endedGroups, d.Group) {
		return nil
	}
	for _, g := range x.groups {
		if g.Tag() == d.Group || (d.Group == 0 && topic.Match(g.Filter().Filter, string(d.Msg.Topic()))) {
			return g
		}
	}
	for _, g := range w.find(d.Msg.Topic()).Groups {
		if g.Tag() == d.Group && g.Len() > 0 {
			return g
		}
	}
	return nil
}

// groupRoom says whether the connected members of a group can take offered messages.
type groupRoom struct{ connected, spare bool }

// hasSpareRoom reports whether a connected member of a group has room to spare.
func (x *handover) hasSpareRoom(w *worker, g *route.Group[*session]) bool {
	r, known := x.room[g]
	for i, members := 0, g.Members(); !known && !r.spare && i < len(members); i++ {
		if members[i].To.load.Load() >= 0 {
			r = groupRoom{true, !w.lacksRoom(&choice{Choice: route.Choice{Offered: true}, group: g}, &members[i], 0)}
		}
	}
	x.room[g] = r
	x.blocked = x.blocked || (r.connected && !r.spare)
	return r.spare
}

// step does the next part of the handover. The first step moves the messages in memory, and each later step moves one
// batch of stored messages. The last step sets x.finished.
func (x *handover) step(w *worker) {
	x.readSource(w.b)
	x.offers = map[uint32]bool{}
	if !x.state.Connected && !x.state.Ended {
		for _, g := range x.groups {
			x.offers[g.Tag()] = x.hasSpareRoom(w, g)
			x.offers[0] = x.offers[0] || x.offers[g.Tag()]
		}
	}
	switch {
	case x.onlyOffers && !x.offers[0]:
		x.finished = true
	case !x.begun:
		x.moveSlots(w)
		x.begun = true
		x.finished = x.stored == nil
	default:
		some, next := x.stored.SharedDeliveries(func(group uint32) bool { return x.moves(group, 0, false) }, x.next)
		p := w.b.newPlan()
		for _, d := range some {
			x.add(w, &p, store.Move{Delivery: d, Holder: x.from.ClientID()}, x.fate(d.Group, 0, false))
		}
		x.carryOut(w, &p)
		x.next = next
		x.finished = next == 0
	}
}

// moves reports whether the handover should look for another member for a message. group is the tag of its shared
// subscription, and sent says whether the message was already sent to the client.
func (x *handover) moves(group uint32, q packet.QoS, sent bool) bool {
	fate := x.fate(group, q, sent)
	return fate == sess.Leaves || (fate == sess.Offered && x.offers[group])
}

// moveSlots moves messages that are in flight or queued in memory. Only one session may be locked at a time, so it
// chooses the new members without the lock, and then moves only the messages that are still in the session.
func (x *handover) moveSlots(w *worker) {
	s := x.from
	type key struct {
		msg   *packet.Publish
		group uint32
	}
	leaving := func(slot *qos.Slot) bool {
		return slot.Msg != nil && slot.Flags&qos.Shared != 0 && x.moves(slot.Group, slot.QoS, slot.WasSent())
	}
	var slots []qos.Slot
	s.mu.Lock()
	if s.liveState != nil {
		for _, slot := range s.out.Send.Unacked {
			if leaving(slot) {
				slots = append(slots, *slot)
			}
		}
	}
	s.mu.Unlock()
	if slots == nil {
		return
	}
	p := w.b.newPlan()
	for i := range slots {
		slot := &slots[i]
		move := store.Move{Delivery: deliveryOf(slot), Taken: true, Holder: s.ClientID(), WasSent: slot.WasSent()}
		x.add(w, &p, move, x.fate(slot.Group, slot.QoS, slot.WasSent()))
	}
	taken := map[key]bool{}
	for i := range p.moves {
		taken[key{p.moves[i].Msg, p.moves[i].Group}] = false
	}
	take := func(slot *qos.Slot) bool {
		k := key{slot.Msg, slot.Group}
		if was, planned := taken[k]; was || !planned || !leaving(slot) {
			return false
		}
		taken[k] = true
		return true
	}
	s.mu.Lock()
	if s.liveState != nil && (s.io != nil) == x.state.Connected {
		s.out.Send.DropFunc(take)
		w.b.memoryQueues.update(s)
		s.updateLoad()
		if s.io != nil {
			s.storeReady.Store(true) // so that it goes on with other messages
			s.io.Wake()
		}
	}
	s.mu.Unlock()
	p.keep(func(m *store.Move) bool {
		k := key{m.Msg, m.Group}
		was := taken[k]
		delete(taken, k)
		return was
	})
	x.carryOut(w, &p)
}

// plan lists the messages that a handover will move. members[i] is the destination of moves[i].
type plan struct {
	moves   []store.Move
	members []picked // without a member, the message is dropped
	planned map[*session]backlog
	changes uint64
}

func (b *Broker) newPlan() plan {
	return plan{planned: map[*session]backlog{}, changes: b.handovers.changes.Load()}
}

// keep removes the moves for which f returns false.
func (p *plan) keep(f func(*store.Move) bool) {
	n := 0
	for i := range p.moves {
		if f(&p.moves[i]) {
			p.moves[n] = p.moves[i]
			p.members[n] = p.members[i]
			n++
		}
	}
	p.moves = p.moves[:n]
	p.members = p.members[:n]
}

// add chooses the group member that should receive the message of a move, and appends the move to the plan. If the move
// is optional (fate is Offered) and no member has room, the message stays where it is.
func (x *handover) add(w *worker, p *plan, move store.Move, fate sess.Fate) {
	d := move.Delivery
	k := picked{}
	move.Why = store.NoMember
	if _, expired := d.Msg.Left(w.now); expired { // [MQTT-3.3.2-5]
		move.Why = store.Expired
	} else if !w.b.shape.routesInStore() {
		if k.group = x.groupOf(w, &d); k.group != nil {
			c := choice{group: k.group, msg: d.Msg, readers: w.readCheckFor(d.Msg.Topic()), key: w.random(), planned: p.planned}
			c.Offered = fate == sess.Offered
			k.member = w.pick(&c)
			k.sawFull = c.SawFull
		}
		if k.member != nil && k.member.To == x.from && !move.Taken { // it has just come back
			return
		}
		if k.member == nil && fate == sess.Offered {
			x.blocked = x.blocked || k.sawFull
			return
		}
	}
	if sub := k.member; sub != nil {
		b := p.planned[sub.To]
		p.planned[sub.To] = backlog{b.messages + 1, b.bytes + int(store.MessageSize(d.Msg))}
		k.stored = storesFor(k.group, sub) && d.Msg.QoS() > 0
		if k.stored {
			move.To = targetOf(sub, d.Msg, k.group.Tag())
		}
		if store.IsTracked(d.Msg) {
			move.Receiver = sub.To.recipientID()
		}
	}
	p.moves = append(p.moves, move)
	p.members = append(p.members, k)
}

// maxChoices limits the attempts to find a member for a message when the chosen members keep disconnecting.
const maxChoices = 16

// carryOut moves the messages of a plan. If a chosen member has left meanwhile, it chooses another member.
func (x *handover) carryOut(w *worker, p *plan) {
	for try := 1; len(p.moves) > 0; try++ {
		w.b.store.HandOn(x.stored, p.moves)
		if w.b.shape.routesInStore() {
			return
		}
		again := w.b.newPlan()
		for i := range p.moves {
			move := &p.moves[i]
			k := &p.members[i]
			left, _ := move.Msg.Left(w.now)
			if move.Done {
				x.moved = true
				delete(x.room, k.group)
			}
			arrived := move.Done && k.member != nil
			if arrived && !k.stored {
				arrived = w.deliverHandedOn(k, move.Msg, left)
			}
			switch {
			case !move.Done && !move.Taken: // the message is still in its old queue, or was sent from there
				if k.stored && k.member.To.ended() {
					w.b.handovers.check(x.from)
				}
			case k.member == nil:
				w.b.recordDrop(x.from, move.Msg, move.Why.DropReason())
			case arrived:
				w.b.handovers.recheck(k.member.To, p.changes, k.sawFull)
			case try < maxChoices:
				x.add(w, &again, retryOf(move), sess.Leaves)
			default:
				again.moves = append(again.moves, retryOf(move))
				again.members = append(again.members, picked{})
			}
		}
		p = &again
	}
}

// retryOf returns a move without a member, for a message whose member has left.
func retryOf(failed *store.Move) store.Move {
	retry := store.Move{Delivery: failed.Delivery, Taken: true, Holder: failed.Holder, Why: store.NoMember, WasSent: failed.WasSent}
	if failed.Done {
		retry.Holder = failed.Receiver
	}
	return retry
}

// deliverHandedOn delivers a reassigned message of a shared subscription directly to the newly chosen member k. It is
// used for members that do not receive their messages through the store.
func (w *worker) deliverHandedOn(k *picked, m *packet.Publish, expiry uint32) bool {
	out := outgoing{msg: m}
	w.prepare(&out, expiry)
	f := sendOptions{copies: copies{kept: m}, kind: sess.Irreplaceable, subID: k.member.ID, group: k.group.Tag()}
	f.qos, f.flags = sendsWith(k.member, m, f.group)
	if s := k.member.To; f.qos == 0 {
		s.mu.Lock()
		f.burst = s.connection() != nil && s.io.Queued() < DefaultQueueBytes
		s.mu.Unlock()
	}
	return w.deliverWith(k.member.To, &out, &f, math.MaxUint64)
}

// handOnTaken passes messages of shared subscriptions on to other members, because s will not send them.
func (w *worker) handOnTaken(s *session, taken []store.Delivery) {
	x := &handover{from: s}
	p := w.b.newPlan()
	x.readSource(w.b)
	for _, d := range taken {
		x.add(w, &p, store.Move{Delivery: d, Taken: true, Holder: s.ClientID(), WasSent: d.Flags&qos.Resend != 0}, sess.Leaves)
	}
	x.carryOut(w, &p)
}

// handOnMissed finds other members for messages that were never queued, because their members have just disconnected.
func (w *worker) handOnMissed(missed []store.Move) {
	x := new(handover)
	p := w.b.newPlan()
	for _, move := range missed {
		x.add(w, &p, move, sess.Leaves)
	}
	x.carryOut(w, &p)
}
