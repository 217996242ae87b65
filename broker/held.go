package broker

import (
	"github.com/myelin-mqtt/myelin/internal/core/held"
	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// Package held decides which messages of a connected client wait so that they do not overtake older messages. This file
// sends the held messages, and limits their memory: they may take as much as the out-queue, and messages with QoS 1 or
// 2 must fit into the session's queue. Beyond that the broker sends them out of order rather than lose them.
//
// Each function in this file needs the lock of the session.

// heldSession implements held.Session.
type heldSession struct{ s *session }

func (x heldSession) WindowFull() bool  { return x.s.out.Send.Room() == 0 || x.HasQueued() }
func (x heldSession) HasQueued() bool   { return x.s.out.Send.Queued() > 0 }
func (x heldSession) AwaitsStore() bool { return x.s.out.Send.AwaitsStore() }

func (x heldSession) StoreTail() uint64 {
	if x.s.store == nil {
		return 0
	}
	return x.s.store.Tail()
}

func (x heldSession) StoreQueued() int {
	messages, _ := x.s.store.Queued()
	return messages
}

// ensureHeld returns s.held, and creates it if necessary.
func (s *session) ensureHeld() *held.Queue[sendOptions] {
	if s.held == nil {
		s.held = new(held.Queue[sendOptions])
	}
	return s.held
}

// hold delays a directly delivered message that would otherwise overtake older messages. If hold returns false, the
// message was not delayed, and the caller must send it. A message in the store is older than p if its log sequence
// number (LSN) is below tail.
func (w *worker) hold(s lockedSession, p *packet.Publish, f *sendOptions, tail uint64) bool {
	if f.qos > 0 && f.group != 0 { // another member of the group may have to take the message
		return false
	}
	isState := f.qos == 0 && p.Retain()
	if s.held != nil && f.qos == 0 && !isState && !f.bypass && s.held.MayPass(p) {
		return false
	}
	if s.held != nil && !w.canHold(s.session, p, f.qos) {
		if f.bypass && f.qos == 0 && s.store.Tail() != 0 { // the message must not overtake the queue that it belongs in
			s.lose(p, DropDiskFull)
			return true
		}
		w.stopWaiting(s)
	}
	state := heldSession{s.session}
	if f.qos > 0 && !f.bypass {
		tail = 0
	} else {
		tail = min(tail, state.StoreTail())
	}
	followsStore := tail != 0 && (f.bypass || !state.WindowFull())
	parks := isState && held.MustPark(state, s.out.Send.Room(), tail != 0)
	if s.held == nil && !followsStore && !parks && !state.AwaitsStore() {
		return false
	}
	if f.qos == 0 && !f.burst && w.isSlow(s.session, s.io.Queued()) { // the caller drops the message
		return false
	}
	kept := w.keep(p, &f.copies)
	options := *f
	options.burst = true
	s.ensureHeld().AddDirect(held.Direct[sendOptions]{
		Msg: kept, Tail: tail, Options: options, SubIDs: f.subIDs, SubID: f.subID, QoS: f.qos, Bypass: f.bypass, Parks: parks,
	})
	if parks { // the older messages with QoS 0 need not wait for the window to fill
		w.releaseHeld(s, true)
	}
	return true
}

// canHold reports whether s.held has room for another direct message.
func (w *worker) canHold(s *session, p *packet.Publish, q packet.QoS) bool {
	if w.holdsTooMuch(s) {
		return false
	}
	limits := w.opts.limits().With(s.memoryQuota(w.opts))
	messages, bytes := s.held.Reliable()
	return q == 0 || !limits.Full(messages, bytes, int(store.MessageSize(p)))
}

// holdsTooMuch reports whether the held messages exceed the limit of the client's out-queue.
func (w *worker) holdsTooMuch(s *session) bool {
	return s.held.Exceeds(w.b.memoryQueues.fitSocket(w.opts, s))
}

// stopWaiting sends the held messages early, because they exceed their limit. To keep the order as far as possible, it
// first sends any older messages that the store has ready.
func (w *worker) stopWaiting(s lockedSession) {
	s.held.StopWaitingForRetained()
	if s.store != nil {
		s.storeHasMore = true
		w.pumpStore(s)
	}
	if s.held != nil {
		w.releaseHeld(s, true)
	}
	if s.held == nil {
		return
	}
	if reliable, _ := s.held.Reliable(); reliable > 0 || w.holdsTooMuch(s.session) {
		w.flushHeld(s)
	}
}

// holdStored keeps the stored message d in order with the messages that are held back. It first sends the held messages
// that are older than d. If d has to wait, it holds d back too and returns true. Otherwise the caller must send d.
func (w *worker) holdStored(s lockedSession, d *store.Delivery) bool {
	if h := s.held; h != nil {
		h.Reach(d.LSN)
		if w.holdsTooMuch(s.session) { // any other reason to wait stops pumpStore, and so limits the memory by itself
			h.StopWaitingForRetained()
		}
		w.releaseHeld(s, false)
	}
	return s.ensureHeld().OfferStored(heldSession{s.session}, d, w.now)
}

// releaseHeld sends the held messages that need not wait any longer. idle means that pumpStore has sent or held all
// messages that it has fetched.
func (w *worker) releaseHeld(s lockedSession, idle bool) {
	h := s.held
	state := heldSession{s.session}
	if idle {
		h.FinishSubscribe(state)
	}
	for from := h.Next(state, idle); from != held.None; from = h.Next(state, idle) {
		w.sendHeld(s, from)
	}
	if h.Done() {
		s.held = nil
	}
}

// flushHeld sends all held messages now.
func (w *worker) flushHeld(s lockedSession) {
	for from := s.held.Oldest(); from != held.None; from = s.held.Oldest() {
		w.sendHeld(s, from)
	}
	s.held = nil
}

// sendHeld sends the first held message of a source, unless it has expired or the client may no longer read it.
func (w *worker) sendHeld(s lockedSession, from held.Source) {
	if from == held.FromStored {
		d := s.held.PopStored()
		if _, expired := d.Msg.Left(w.now); expired { // [MQTT-3.3.2-5]
			s.drop(0, &qos.Slot{Msg: d.Msg, LSN: d.LSN, Flags: d.Flags | qos.Durable}, DropExpired)
			return
		}
		w.sendStored(s, &d)
		return
	}
	d := s.held.PopDirect()
	switch _, expired := d.Msg.Left(w.now); {
	case !w.stillEntitled(s, d.Msg, d.Options.group):
		s.lose(d.Msg, w.whyNotEntitled(s, d.Msg))
	case expired && d.Msg.At != w.now: // a message with an interval of 0 still goes to connected clients
		s.lose(d.Msg, DropExpired)
	default:
		out := w.prepareWaiting(d.Msg)
		w.sendOrQueue(s, &out, &d.Options)
	}
}

// endHolding is called when the connection has ended. It drops the direct messages that have QoS 0 or are oversized.
// The next connection gets the remaining messages first.
func (w *worker) endHolding(s lockedSession) {
	if s.held == nil {
		return
	}
	s.held.Disconnect(func(d held.Direct[sendOptions]) bool {
		switch {
		case d.QoS == 0:
			s.lose(d.Msg, DropSlow)
		case s.durable() && !w.opts.budget().CanStore(len(d.Msg.Bytes())): // see dropOversized
			s.lose(d.Msg, DropTooLarge)
		default:
			return false
		}
		return true
	})
	if s.held.Done() {
		s.held = nil
	}
}
