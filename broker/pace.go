package broker

import (
	"bytes"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/route"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// A publisher in a burst is faster than most subscribers, and the rest of its messages can wait where they are. So the
// broker slows it down while the queue of a subscriber fills, in two steps:
//
//  1. It holds back the publisher's acknowledgements, which closes its window.
//  2. It takes no more of its messages. That is for windows that are larger than the room in the queue, and for QoS 0.
//
// This file decides who waits. pace_fill.go measures the queues, pace_watch.go finds the subscribers that are too slow
// to wait for, and pace_parked.go keeps reading the acknowledgements of a client whose messages wait.

// brake is how much a publisher is slowed down.
type brake uint8

const (
	noBrake brake = iota
	holdAcks
	holdInput
)

// The marks of a queue, in percent.
const (
	watchFrom     = store.BacklogFrom // the broker measures the subscriber's rate
	holdAcksFrom  = 40
	holdInputFrom = 80
	holdAllFrom   = 95 // publishers that are not in a burst wait, too
)

// deadlockAfter is how long a client whose own queue is full waits for a queue that does not move.
const deadlockAfter = 2 * time.Second

// publisher is what decides whether the sender of a message waits.
type publisher struct {
	bursts bool
	own    int // how full its own queue is, in percent
}

// brakeAt returns the brake for a queue that has not moved for the time idle. A client whose own queue fills may be
// answering its messages, and others may wait for it. So it keeps its acknowledgements, and gives way in a deadlock.
func (p publisher) brakeAt(f *store.Fill, idle time.Duration) brake {
	switch {
	case p.own >= holdInputFrom && idle >= deadlockAfter:
		return noBrake
	case f.Expected >= holdAllFrom, p.bursts && f.Expected >= holdInputFrom:
		return holdInput
	case p.bursts && p.own < holdAcksFrom && f.Percent >= holdAcksFrom:
		return holdAcks
	}
	return noBrake
}

// burstMeter tells a burst from occasional messages. It counts the messages that meet a filling queue, and its value
// is the time at which they are forgotten.
type burstMeter struct{ until atomic.Int64 }

const (
	burstSpacing = int64(100 * time.Millisecond) // a publisher may keep this up
	burstLength  = 10 * burstSpacing             // after ten messages at once
)

func (m *burstMeter) bursts(now int64) bool { return m.until.Load()-now >= burstLength }

// count counts a message.
func (m *burstMeter) count(now int64) {
	m.until.Store(min(max(m.until.Load(), now)+burstSpacing, now+2*burstLength))
}

// waited notes a wait, which does not end a burst.
func (m *burstMeter) waited(now int64) {
	if m.bursts(now) {
		m.until.Store(now + 2*burstLength)
	}
}

// pacing is what the broker knows about filling queues and their publishers.
type pacing struct {
	queueWatch
	perMessage atomic.Int64 // the part of wholeQueue that a message takes in the shortest queue
	publishers sync.Map     // *conn to *pacedConn, for those that have met a filling queue
	program    burstMeter   // of all calls of Broker.Publish
	waiting    atomic.Int64 // publishers
	parked     atomic.Int64 // bytes
	resumed    atomic.Int64 // when the broker started; 0 if it is a single broker that recovered no session
}

// Looking at a queue takes its lock. So while no queue is above the first mark, a loop looks only at the queues of one
// message each time that its messages could have filled a small part of a queue.
const (
	wholeQueue = 1 << 32
	lookEvery  = wholeQueue / 64
	// longRun is the part of a queue from which a run must take effect before the loop looks.
	longRun = wholeQueue / 16
)

// noteQueueLimit makes the loops look often enough for a queue of this many messages. 0: no limit.
func (x *pacing) noteQueueLimit(messages int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if messages > 0 {
		x.perMessage.Store(max(x.perMessage.Load(), wholeQueue/int64(messages)))
	}
}

// weight returns the largest part of a queue that a message can take.
func (t *worker) weight(p *packet.Publish) int64 {
	return max(t.b.pacing.perMessage.Load(), store.MessageSize(p)*t.opts.perByte)
}

// mustLook reports whether to look at the queues of a message before it is published.
func (t *worker) mustLook(p *packet.Publish, e *route.Entry[*session]) bool {
	if t.opts.Queue.MinRate < 0 {
		return false
	}
	t.unseen += t.weight(p)
	alert := t.b.pacing.alert.Load()
	return t.unseen >= lookEvery || alert != 0 && e.CalmAt != alert ||
		t.b.cluster != nil && t.b.cluster.Underway() >= holdAllFrom-holdAcksFrom
}

// look measures the queues of a message, and reports whether one is above the first mark.
func (t *worker) look(o *store.Offer, e *route.Entry[*session]) (filling bool) {
	x := &t.b.pacing
	t.unseen = t.firstUnseen()
	e.CalmAt = x.alert.Load()
	t.measureQueues(o, e)
	if filling = t.watchQueues(o); filling {
		e.CalmAt = 0
	}
	return filling
}

// firstUnseen returns a random start for t.unseen. Otherwise a loop might always see the same topic of a cycle.
func (t *worker) firstUnseen() int64 { return int64(t.random() % (lookEvery / 2)) }

// pollPeriod returns how long a publisher waits before it looks at the queues again. So subscribers need not know of
// publishers, and a crowd that waits does not keep the loops busy.
func (x *pacing) pollPeriod() time.Duration {
	return min(max(5*time.Millisecond, time.Duration(x.waiting.Load())*100*time.Microsecond), time.Second/2)
}

// pacedConn belongs to the loop of its connection.
type pacedConn struct {
	meter  burstMeter
	timer  *time.Timer // nil until it has to wait
	polls  bool        // it counts in pacing.waiting
	offer  store.Offer // the last message whose acknowledgement was held back
	parked parkedInput
	// rewritten is the last message that has met a filling queue under the topic that the hook gave it. It may have no
	// topic.
	rewritten store.Offer
}

func (c *conn) pacedConn() *pacedConn {
	w, ok := c.b.pacing.publishers.Load(c)
	if !ok {
		w, c.paced = new(pacedConn), true
		c.b.pacing.publishers.Store(c, w)
	}
	return w.(*pacedConn)
}

func offerOf(p *packet.Publish, from string) store.Offer {
	return store.Offer{Topic: p.Topic(), QoS: p.QoS(), Size: int(store.MessageSize(p)), Publisher: from}
}

// pace slows a client down as far as the subscribers of its message need. waits means that the packet b will be
// handled again later.
func (c *conn) pace(t *worker, p *packet.Publish, e *route.Entry[*session], b []byte) (waits bool, err error) {
	if t.b.pacing.alert.Load() != 0 || int64(len(t.run))*t.weight(p) >= longRun {
		if err := c.endBatch(t); err != nil {
			return false, err
		}
	}
	o := offerOf(p, c.s.ClientID())
	if !t.look(&o, e) && !c.lookAtRewritten(t, &o) {
		return false, nil
	}
	w := c.pacedConn()
	switch how := c.brake(t, w); {
	case how == holdInput:
		c.poll(t, w)
		return true, c.postpone(t, b)
	case how == holdAcks && p.QoS() > 0:
		w.offer, w.offer.Topic = o, append(w.offer.Topic[:0], o.Topic...)
		c.flags |= flagHoldsAcks
		c.poll(t, w)
	}
	w.meter.count(t.nowNano)
	return false, nil
}

// noteRewritten is for a message to which the hook may have given another topic. It is too late for that message to
// wait, so the next one does.
func (c *conn) noteRewritten(t *worker, p *packet.Publish, e *route.Entry[*session]) {
	if o := offerOf(p, c.s.ClientID()); t.mustLook(p, e) && t.look(&o, e) {
		o.Topic = bytes.Clone(o.Topic)
		c.pacedConn().rewritten = o
	}
}

// followsRewritten reports whether noteRewritten has found a filling queue.
func (c *conn) followsRewritten() bool { return c.paced && c.pacedConn().rewritten.Topic != nil }

// lookAtRewritten is look for the message of noteRewritten, which then takes the place of o.
func (c *conn) lookAtRewritten(t *worker, o *store.Offer) (filling bool) {
	if !t.opts.hooked || !c.followsRewritten() {
		return false
	}
	w := c.pacedConn()
	*o = w.rewritten
	if filling = t.look(o, t.find(o.Topic)); !filling {
		w.rewritten.Topic = nil
	}
	return filling
}

// brake returns the brake for the queues that look has found.
func (c *conn) brake(t *worker, w *pacedConn) brake {
	return t.brakeFor(w.meter.bursts(t.nowNano), t.ownFill(c.s), c.s.ClientID())
}

// poll wakes the connection when it is time to look again.
func (c *conn) poll(t *worker, w *pacedConn) {
	x := &c.b.pacing
	w.meter.waited(t.nowNano)
	if w.polls {
		return
	}
	w.polls = true
	x.waiting.Add(1)
	if w.timer == nil {
		w.timer = time.AfterFunc(x.pollPeriod(), func() { c.signal(sigPoll) })
	} else {
		w.timer.Reset(x.pollPeriod())
	}
}

// releaseAcks sends the acknowledgements that were held back, if it is time to look and they need not wait any longer.
// A client whose messages wait gets them, so that it sees progress.
func (c *conn) releaseAcks(t *worker, sig uint32) error {
	draining := c.b.draining.Load()
	if !c.paced || sig&sigPoll == 0 && !draining {
		return nil
	}
	w := c.pacedConn()
	c.endPoll(w)
	if c.flags&flagHoldsAcks == 0 {
		return nil
	}
	if !draining && t.look(&w.offer, t.find(w.offer.Topic)) && c.brake(t, w) == holdAcks {
		c.poll(t, w)
		return nil
	}
	c.flags &^= flagHoldsAcks
	return c.sendReadyAcks(t)
}

func (c *conn) endPoll(w *pacedConn) {
	if w.polls {
		w.polls = false
		w.timer.Stop()
		c.b.pacing.waiting.Add(-1)
	}
}

// endPacing forgets a connection that has ended.
func (c *conn) endPacing(t *worker) {
	w := c.pacedConn()
	c.b.pacing.publishers.Delete(c)
	c.endPoll(w)
	c.dropParked(t, w)
}

// programBrake is the brake for a message of Broker.Publish. The call may come from the function of any in-process
// subscription, so the fullest of them counts as its own queue.
func (t *worker) programBrake(p *packet.Publish) brake {
	o := offerOf(p, "")
	if !t.look(&o, t.find(p.Topic())) {
		return noBrake
	}
	x := &t.b.pacing
	how := t.brakeFor(x.program.bursts(t.nowNano), x.fullestInProcess(), "")
	if how != noBrake {
		x.program.waited(t.nowNano)
	}
	if how != holdInput {
		x.program.count(t.nowNano)
	}
	return how
}

// awaitSubscribers blocks a call of Broker.Publish while its message meets a brake of at least this strength. It
// returns the brake that is left.
func (b *Broker) awaitSubscribers(ctx context.Context, p *packet.Publish, from brake) (brake, error) {
	for polled := false; ; polled = true {
		how, err := b.brakeOnProgram(p, polled || from == holdAcks)
		if how < from || err != nil {
			return how, err
		}
		b.pacing.waiting.Add(1)
		select {
		case <-ctx.Done():
		case <-time.After(b.pacing.pollPeriod()):
		}
		b.pacing.waiting.Add(-1)
		if ctx.Err() != nil {
			return how, ctx.Err()
		}
	}
}

// brakeOnProgram calls programBrake if the message needs it, or has needed it before.
func (b *Broker) brakeOnProgram(p *packet.Publish, again bool) (brake, error) {
	b.apiCalls.RLock()
	defer b.apiCalls.RUnlock()
	if b.isClosed() {
		return noBrake, ErrClosed
	}
	t := b.borrow()
	defer b.giveBack(t)
	if again || t.mustLook(p, t.find(p.Topic())) {
		return t.programBrake(p), nil
	}
	return noBrake, nil
}
