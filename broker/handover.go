package broker

import (
	"context"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/internal/core/route"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// handovers moves messages of shared subscriptions away from sessions that cannot deliver them. Package session decides
// which: see Holder. A goroutine does the work, because it may have to read the disk.
type handovers struct {
	changes atomic.Uint64 // counts the members that have come or gone
	waiting atomic.Bool   // messages may wait until a member has room
	wake    chan struct{} // buffered, for one wake-up

	mu      sync.Mutex
	holders map[*session]bool
	groups  map[*route.Group[*session]]bool // all their absent members are holders
}

func (h *handovers) init() {
	h.wake, h.holders, h.groups = make(chan struct{}, 1), map[*session]bool{}, map[*route.Group[*session]]bool{}
}

func (h *handovers) wakeUp() {
	select {
	case h.wake <- struct{}{}:
	default:
	}
}

// left is called after a member has disconnected or unsubscribed.
func (h *handovers) left(s *session) {
	h.changes.Add(1)
	h.check(s)
}

func (h *handovers) check(s *session) {
	h.mu.Lock()
	h.holders[s] = true
	h.mu.Unlock()
	h.wakeUp()
}

// recheck is called after a member has got a message. changes is from before it was chosen, and sawFull means that it
// was chosen because another one had no room.
func (h *handovers) recheck(s *session, changes uint64, sawFull bool) {
	if h.changes.Load() != changes || sawFull && s.load.Load() == route.Offline {
		h.check(s)
	}
}

// joined is called after a member has connected or subscribed, or may read more than before. g may be nil.
func (h *handovers) joined(g *route.Group[*session]) {
	h.changes.Add(1)
	if g == nil || !g.Durable() {
		return
	}
	h.mu.Lock()
	h.groups[g] = true
	h.mu.Unlock()
	h.wakeUp()
}

// roomFreed is called when nothing waits for a member any more.
func (h *handovers) roomFreed() {
	if h.waiting.Load() {
		h.wakeUp()
	}
}

// takeWork adds the sessions that have to be checked to holders.
func (h *handovers) takeWork(holders map[*session]bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	maps.Copy(holders, h.holders)
	for g := range h.groups {
		for _, sub := range g.Members() {
			if sub.To.load.Load() == route.Offline {
				holders[sub.To] = true
			}
		}
	}
	h.holders, h.groups = map[*session]bool{}, map[*route.Group[*session]]bool{}
}

func (b *Broker) runHandovers(ctx context.Context) {
	h, holders := &b.handovers, map[*session]bool{}
	for {
		select {
		case <-ctx.Done():
			return
		case <-h.wake:
		}
		h.waiting.Store(true)
		h.takeWork(holders)
		for s := range holders {
			if ctx.Err() == nil && (s.ended() || !b.handOnFor(ctx, s)) {
				delete(holders, s)
			}
		}
		h.waiting.Store(len(holders) > 0)
	}
}

// handOnFor moves what a session cannot deliver, and reports whether some of it waits until a member has room.
func (b *Broker) handOnFor(ctx context.Context, s *session) (blocked bool) {
	for x := b.newHandover(s); !x.finished && ctx.Err() == nil; {
		t := b.borrow() // for one step, so that the members get their messages meanwhile
		x.step(t)
		b.giveBack(t)
		if x.finished && x.blocked && x.moved { // the members may have sent what they got
			x = b.newHandover(s)
		}
		blocked = x.blocked
	}
	return blocked
}

// joinedGroups tells the handovers about all shared subscriptions of a connected session. Only the owner may call it.
func (b *Broker) joinedGroups(s *session) {
	for _, g := range b.groupsOf(s.subs()) {
		b.handovers.joined(g)
	}
}

// groupsOf returns the shared subscriptions among subs.
func (b *Broker) groupsOf(subs []subscription) (groups []*route.Group[*session]) {
	for i := range subs {
		if !isShared(subs[i].filter()) {
			continue
		}
		f, _ := topic.ParseFilter(subs[i].filter()) // it has been parsed before
		if g := b.table.Group(f); g != nil {
			groups = append(groups, g)
		}
	}
	return groups
}

func isShared(filter string) bool { return strings.HasPrefix(filter, "$share/") }

// handover is one search through the messages of a session.
type handover struct {
	from   *session // nil: the messages are in no queue
	stored store.Session
	groups []*route.Group[*session] // of which it is a member, or was until it ended
	holder sess.Holder

	begun    bool   // the messages in memory were looked at
	next     uint64 // where the search of the store continues
	finished bool
	moved    bool
	blocked  bool // a connected member had no room
}

func (b *Broker) newHandover(s *session) *handover {
	if s == nil {
		return new(handover)
	}
	s.mu.Lock()
	subs := slices.Clone(s.subs())
	x := &handover{from: s, stored: s.store, holder: sess.Holder{Ended: s.ended(), Connected: s.connection() != nil}}
	s.mu.Unlock()
	x.groups = b.groupsOf(subs)
	return x
}

// fate decides about a message. One from an older release does not name its group.
func (x *handover) fate(group uint32, q packet.QoS, sent bool) sess.Fate {
	h := x.holder
	h.Member = group == 0 || slices.ContainsFunc(x.groups, func(g *route.Group[*session]) bool { return g.Tag() == group })
	return h.Fate(q, sent)
}

// groupOf returns the group that a message belongs to, or nil if that has ended.
func (x *handover) groupOf(t *worker, d *store.Delivery) *route.Group[*session] {
	for _, g := range x.groups {
		if g.Tag() == d.Group || d.Group == 0 && topic.Match(g.Filter().Filter, string(d.Msg.Topic())) {
			return g
		}
	}
	for _, g := range t.find(d.Msg.Topic()).Groups {
		if g.Tag() == d.Group && g.Len() > 0 {
			return g
		}
	}
	return nil
}

// step moves the messages in memory, or a part of those in the store.
func (x *handover) step(t *worker) {
	if !x.begun {
		x.begun = true
		x.moveSlots(t)
		x.finished = x.stored == nil || x.blocked
		return
	}
	wanted := map[uint32]bool{} // the groups that have a connected member
	for _, g := range x.groups {
		wanted[g.Tag()] = slices.ContainsFunc(g.Members(), func(sub route.Sub[*session]) bool { return sub.To.load.Load() >= 0 })
		wanted[0] = wanted[0] || wanted[g.Tag()]
	}
	some, next := x.stored.SharedDeliveries(func(group uint32) bool {
		fate := x.fate(group, 0, false)
		return fate == sess.Leaves || fate == sess.Offered && wanted[group]
	}, x.next)
	p := t.b.newPlan()
	for _, d := range some {
		x.add(t, &p, d, false, x.fate(d.Group, 0, false))
	}
	x.carryOut(t, &p)
	x.next, x.finished = next, next == 0 || x.blocked && len(x.groups) == 1 && len(p.moves) == 0
}

// moveSlots moves messages that are in flight or queued in memory. It chooses the members without the lock, and then
// takes those messages that are still there.
func (x *handover) moveSlots(t *worker) {
	s := x.from
	type key struct {
		msg   *packet.Publish
		group uint32
	}
	leaving := func(slot *qos.Slot) bool {
		return slot.Msg != nil && slot.Flags&qos.Shared != 0 && x.fate(slot.Group, slot.QoS, slot.WasSent()) != sess.Stays
	}
	var slots []qos.Slot
	if s.mu.Lock(); s.liveState != nil {
		for _, slot := range s.out.Send.Unacked {
			if leaving(slot) {
				slots = append(slots, *slot)
			}
		}
	}
	if s.mu.Unlock(); slots == nil {
		return
	}
	p := t.b.newPlan()
	for i := range slots {
		slot := &slots[i]
		x.add(t, &p, deliveryOf(slot), true, x.fate(slot.Group, slot.QoS, slot.WasSent()))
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
	if s.mu.Lock(); s.liveState != nil && (s.io != nil) == x.holder.Connected {
		s.out.Send.DropFunc(take)
		t.b.memoryQueues.update(s)
		if s.updateLoad(); s.io != nil {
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
	x.carryOut(t, &p)
}

// plan says where messages go. moves and members have the same length.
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
			p.moves[n], p.members[n] = p.moves[i], p.members[i]
			n++
		}
	}
	p.moves, p.members = p.moves[:n], p.members[:n]
}

// add chooses a member for a message. It leaves out one that is Offered and finds none.
func (x *handover) add(t *worker, p *plan, d store.Delivery, taken bool, fate sess.Fate) {
	move, k := store.Move{Delivery: d, Taken: taken}, picked{}
	if _, expired := d.Msg.Left(t.now); !expired && !t.b.shape.routesInStore() {
		if k.group = x.groupOf(t, &d); k.group != nil {
			t.beginReadCheck(d.Msg.Topic())
			c := choice{group: k.group, msg: d.Msg, key: t.random(), offered: fate == sess.Offered, planned: p.planned}
			k.member = t.pick(&c)
			k.sawFull = c.sawFull
		}
		if k.member == nil && fate == sess.Offered {
			x.blocked = x.blocked || k.sawFull
			return
		}
	}
	if sub := k.member; sub != nil {
		b := p.planned[sub.To]
		p.planned[sub.To] = backlog{b.messages + 1, b.bytes + int(store.MessageSize(d.Msg))}
		if k.stored = storesFor(k.group, sub) && d.Msg.QoS() > 0; k.stored {
			move.To = targetOf(sub, nil, d.Msg, k.group.Tag())
		}
	}
	p.moves, p.members = append(p.moves, move), append(p.members, k)
}

// maxChoices is how often a member is chosen for a message, if each disconnects at that very moment.
const maxChoices = 16

// carryOut moves the messages of a plan, and chooses again for those whose member has gone meanwhile.
func (x *handover) carryOut(t *worker, p *plan) {
	for try := 1; len(p.moves) > 0; try++ {
		if t.b.store.HandOn(x.stored, p.moves); t.b.shape.routesInStore() {
			return
		}
		again := t.b.newPlan()
		for i := range p.moves {
			move, k := &p.moves[i], &p.members[i]
			left, expired := move.Msg.Left(t.now)
			x.moved = x.moved || move.Done
			switch {
			case !move.Done && !move.Taken: // it is still in the queue, or its holder has sent it
				if k.stored && k.member.To.ended() {
					t.b.handovers.check(x.from)
				}
			case k.member == nil && expired: // [MQTT-3.3.2-5]
				t.b.recordDrop(x.from, move.Msg, DropExpired)
			case k.member == nil:
				t.b.recordDrop(x.from, move.Msg, DropNoMember)
			case move.Done && (k.stored || t.deliverHandedOn(k, move.Msg, left)):
				t.b.handovers.recheck(k.member.To, p.changes, k.sawFull)
			case try < maxChoices:
				x.add(t, &again, move.Delivery, true, sess.Leaves)
			default:
				again.moves = append(again.moves, store.Move{Delivery: move.Delivery, Taken: true})
				again.members = append(again.members, picked{})
			}
		}
		p = &again
	}
}

// deliverHandedOn gives a message to a member that does not get it from the store.
func (t *worker) deliverHandedOn(k *picked, m *packet.Publish, expiry uint32) bool {
	t.beginMessage(m, expiry)
	f := optionsOf(k.member, nil, m, k.group.Tag())
	f.kept, f.kind = m, sess.Irreplaceable
	if s := k.member.To; f.qos == 0 {
		s.mu.Lock()
		f.burst = s.connection() != nil && s.io.Queued() < DefaultQueueBytes
		s.mu.Unlock()
	}
	return t.deliverWith(k.member.To, m, &f, math.MaxUint64)
}

// handOnTaken gives messages that a session will not send to other members. s is nil if they are in no queue.
func (t *worker) handOnTaken(s *session, taken []store.Delivery) {
	x, p := t.b.newHandover(s), t.b.newPlan()
	for _, d := range taken {
		x.add(t, &p, d, true, sess.Leaves)
	}
	x.carryOut(t, &p)
}
