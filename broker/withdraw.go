package broker

import (
	"bytes"
	"context"
	"maps"
	"math"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/internal/core/snapshot"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// An operator can withdraw the messages that wait for a client. A message that has left the queue is on its way and
// stays, because MQTT requires its delivery to be completed [MQTT-4.4.0-1].

// listedPayload is how many bytes of a payload a snapshot.Withdrawal shows.
const listedPayload = 1024

// withdrawnAtOnce is how many messages one call of the store withdraws. It bounds the memory of a withdrawal.
const withdrawnAtOnce = 1 << 15

func (p forProgram) Waiting(clientID string, limit int) (all []snapshot.Waiting) {
	b := p.b
	b.apiCalls.RLock()
	defer b.apiCalls.RUnlock()
	if b.isClosed() {
		return nil
	}
	for w, read := range b.store.Waiting(clientID, limit) {
		if m := read(); m != nil {
			position := b.positionBase() + w.Position
			all = append(all, snapshot.Waiting{Message: m.Message(), At: b.wallSecond(m.At), Position: position, Size: len(m.Payload())})
		}
	}
	return all
}

// positionBase is added to the positions of the store. The store in memory counts from 1 at each start, so a position
// from before a restart would mean another message.
func (b *Broker) positionBase() uint64 {
	if b.cluster != nil || b.options().Durability != "memory" {
		return 0
	}
	return uint64(b.started / 1e3)
}

func (p forProgram) Withdraw(ctx context.Context, clientID string, selection snapshot.Selection) (snapshot.Withdrawal, error) {
	b := p.b
	x := withdrawal{b: b, clientID: clientID, selection: selection, base: b.positionBase()}
	err := b.whileOpen(ctx, x.unretainAndRun)
	if !selection.DryRun && x.Count+x.Underway > 0 {
		b.log.Info("messages withdrawn", "client", clientID, "count", x.Count, "underway", x.Underway)
	}
	return x.Withdrawal, err
}

// withdrawal is one call of Withdraw.
type withdrawal struct {
	snapshot.Withdrawal
	b         *Broker
	clientID  string
	selection snapshot.Selection
	base      uint64 // see positionBase

	retained map[string]*packet.Publish // the retained copies of selected messages, by topic
}

// unretainAndRun deletes the retained copies first, if that is wanted. The client could otherwise get one after its
// queue was searched.
func (x *withdrawal) unretainAndRun(ctx context.Context) error {
	if x.selection.Unretain && !x.selection.DryRun {
		trial := *x
		trial.selection.DryRun = true
		if err := trial.run(ctx); err != nil {
			return err
		}
		if len(trial.retained) > 0 {
			if _, err := x.b.store.Unretain(ctx, slices.Collect(maps.Values(trial.retained))); err != nil {
				return err
			}
		}
		x.retained = trial.retained
	}
	err := x.run(ctx)
	x.Retained = slices.Sorted(maps.Keys(x.retained))
	return err
}

// noteRetained notes the retained copy of a selected message, if it has one. m may be nil.
func (x *withdrawal) noteRetained(m *packet.Publish) {
	if m == nil || !m.Retain() {
		return
	}
	name := string(m.Topic())
	current := x.b.store.RetainedMessage(name)
	if current == nil || !bytes.Equal(current.Payload(), m.Payload()) {
		return
	}
	isLater := current.At > m.At+1 || store.TrackedID(current) != store.TrackedID(m) // nodes round times differently
	if isLater {
		return
	}
	if x.retained == nil {
		x.retained = map[string]*packet.Publish{}
	}
	x.retained[name] = current
}

func (x *withdrawal) run(ctx context.Context) error {
	b := x.b
	if b.cluster != nil { // this node may lack messages that another one has just accepted
		if _, err := b.store.Withdraw(ctx, x.clientID, nil); err != nil {
			return err
		}
	}
	if _, exists := b.directory.session(x.clientID); !exists || b.directory.isForward(x.clientID) {
		return ErrNoSession
	}
	s := b.registry.lookup(x.clientID)
	if s != nil {
		x.withdrawFromMemory(s)
	}
	if err := x.withdrawStored(ctx); err != nil {
		return err
	}
	if b.cluster != nil {
		for m, read := range b.cluster.InFlight(x.clientID, math.MaxInt) {
			x.noteUnderway(m.Position, read())
		}
	} else if s != nil {
		x.noteWindow(s)
	}
	return nil
}

// withdrawFromMemory handles the queue of a session that is not stored. Its messages have no position.
func (x *withdrawal) withdrawFromMemory(from *session) {
	if !x.selection.HasPosition(0) {
		return
	}
	x.b.withdrawQueued(from, func(slot *qos.Slot) (drop bool) {
		if !x.selection.HasTopic(string(slot.Msg.Topic())) {
			return false
		}
		x.Count++
		x.Bytes += store.MessageSize(slot.Msg)
		x.Messages = x.appendListed(x.Messages, 0, slot.Msg)
		x.noteRetained(slot.Msg)
		return !x.selection.DryRun
	})
}

// withdrawQueued calls visit for each direct message that waits in the memory of a session, and drops the message if
// visit says so.
func (b *Broker) withdrawQueued(from *session, visit func(*qos.Slot) (drop bool)) {
	w := b.borrow()
	defer b.giveBack(w)
	s := w.lock(from)
	defer w.unlock(s)
	if s.liveState == nil {
		return
	}
	s.out.Send.DropQueued(func(slot *qos.Slot) bool {
		if slot.Flags&qos.Durable != 0 {
			return false
		}
		drop := visit(slot)
		if drop {
			s.lose(slot.Msg, DropWithdrawn)
		}
		return drop
	})
	b.memoryQueues.update(from)
	s.updateLoad()
}

// withdrawStored handles the queue in the store.
func (x *withdrawal) withdrawStored(ctx context.Context) error {
	var selected []uint64
	for w, read := range x.b.store.Waiting(x.clientID, math.MaxInt) {
		if err := ctx.Err(); err != nil {
			return err
		}
		switch {
		case !x.selects(w, read):
		case x.selection.DryRun:
			x.count(w)
		default:
			selected = append(selected, w.Position)
		}
		if len(selected) == withdrawnAtOnce {
			if err := x.drop(ctx, selected); err != nil {
				return err
			}
			selected = selected[:0]
		}
	}
	return x.drop(ctx, selected)
}

// selects reports whether a stored message is selected, and lists it if it is among the first.
func (x *withdrawal) selects(w store.Waiting, read store.ReadMessage) bool {
	position := x.base + w.Position
	if !x.selection.HasPosition(position) {
		return false
	}
	m := read()
	if x.selection.Filter != "" && (m == nil || !x.selection.HasTopic(string(m.Topic()))) {
		return false
	}
	x.Messages = x.appendListed(x.Messages, position, m)
	x.noteRetained(m)
	return true
}

// drop withdraws the messages at the given positions of the store.
func (x *withdrawal) drop(ctx context.Context, positions []uint64) error {
	if len(positions) == 0 {
		return nil
	}
	slices.Sort(positions)
	dropped, err := x.b.store.Withdraw(ctx, x.clientID, positions)
	x.Messages = slices.DeleteFunc(x.Messages, func(listed snapshot.Waiting) bool { // some may have been sent meanwhile
		position := listed.Position - x.base
		isListed := func(w store.Waiting) bool { return w.Position == position }
		return listed.Position != 0 && store.HasPosition(positions, position) && !slices.ContainsFunc(dropped, isListed)
	})
	for _, w := range dropped {
		x.count(w)
	}
	return err
}

// count adds a stored message to the totals.
func (x *withdrawal) count(w store.Waiting) {
	x.Count++
	x.Bytes += int64(w.Size)
	x.Through = max(x.Through, x.base+w.Position)
	if w.Uncertain {
		x.Uncertain++
	}
}

// noteWindow notes the messages that the session of a single broker has taken from its queue.
func (x *withdrawal) noteWindow(s *session) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.liveState == nil {
		return
	}
	for id, slot := range s.out.Send.Unacked {
		name, at := slot.Summary()
		position := uint64(0)
		if slot.Flags&qos.Durable != 0 {
			position = x.base + slot.LSN
		}
		switch {
		case name == "": // the client has confirmed it with a PUBREC
		case id == 0 && position == 0: // it still waits
		case slot.Msg != nil:
			x.noteUnderway(position, slot.Msg)
		default:
			outline, _ := packet.NewPublish(&Message{Topic: name, QoS: slot.QoS}, at) // the topic was checked
			x.noteUnderway(position, outline)
		}
	}
	for _, m := range s.held.Messages() {
		x.noteUnderway(0, m)
	}
}

// noteUnderway counts and lists a message that is on its way, if it is selected. m is nil if it cannot be read.
func (x *withdrawal) noteUnderway(position uint64, m *packet.Publish) {
	if m != nil && x.selection.HasPosition(position) && x.selection.HasTopic(string(m.Topic())) {
		x.Underway++
		x.noteRetained(m)
		x.UnderwayMessages = x.appendListed(x.UnderwayMessages, position, m)
	}
}

// appendListed appends a summary of m to a list, unless that is full or m is nil.
func (x *withdrawal) appendListed(list []snapshot.Waiting, position uint64, m *packet.Publish) []snapshot.Waiting {
	if m == nil || len(list) == snapshot.MaxListed {
		return list
	}
	size := len(m.Payload())
	start := &Message{Topic: string(m.Topic()), Payload: bytes.Clone(m.Payload()[:min(size, listedPayload)]), QoS: m.QoS()}
	return append(list, snapshot.Waiting{Message: start, At: x.b.wallSecond(m.At), Position: position, Size: size})
}
