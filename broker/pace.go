package broker

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/route"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// A bridge sends its backlog faster than most subscribers read, and it has a queue in which the rest can wait. So the
// broker slows it down while the queue of a connected subscriber fills, in two steps:
//
//  1. It holds back the bridge's acknowledgements, which closes the bridge's window. It still reads from the bridge, so
//     two bridges that subscribe to each other's messages do not block each other.
//  2. It stops reading, for windows that are larger than the room in the queue, and for QoS 0.
//
// Each step waits for a queue for paceLimit at most. It then ignores that queue until it falls below the step's mark.

// brake is how much a bridge is slowed down.
type brake uint8

const (
	noBrake brake = iota
	holdAcks
	holdInput

	holdAcksFrom  = 40 // percent of a queue
	holdInputFrom = 80
	paceLimit     = 10 * time.Second
	// pollPeriod is how often a bridge that waits looks at the queues. So subscribers need not know of bridges.
	pollPeriod = 20 * time.Millisecond
)

// pacing is what the broker knows about the queues that bridges fill.
type pacing struct {
	waits sync.Map // *conn to *paceWait, for bridges that have been slowed down
	// What bridges have given to the log of a cluster, and the queues do not show yet.
	loggedMessages, loggedBytes atomic.Int64

	mu      sync.Mutex
	filling map[store.QueueName]*fillingQueue
	count   atomic.Int32 // the length of filling
	swept   int64
}

// fillingQueue is a queue above the first mark. Its times are Unix nanoseconds.
type fillingQueue struct {
	aboveFirst, aboveSecond int64 // since when; 0: it is below
	seen                    int64
	logged                  bool
}

// paceWait belongs to the loop of a bridge's connection.
type paceWait struct {
	timer *time.Timer
	offer store.Offer // the last message that has met a filling queue
}

// isBridge reports whether a CONNECT comes from another broker.
func isBridge(k *packet.Connect) bool { return k.Bridge || isLeaf(k) }

func isLeaf(k *packet.Connect) bool {
	return slices.Contains(k.User, packet.UserProperty{Key: "myelin", Value: "leaf"})
}

// pace slows a bridge down as far as the subscribers of its message need. It returns false if the message has to wait.
func (c *conn) pace(t *worker, p *packet.Publish, e *route.Entry[*session]) bool {
	o := store.Offer{Topic: p.Topic(), QoS: p.QoS(), Size: int(store.MessageSize(p))}
	how := c.brakeFor(t, o, e)
	if how == noBrake {
		return true
	}
	w := c.paceWait()
	o.Topic = append(w.offer.Topic[:0], o.Topic...)
	if w.offer = o; how == holdInput {
		c.flags |= flagInputPaused // until the next wake
	} else if c.flags&flagHoldsAcks != 0 {
		return true
	}
	c.flags |= flagHoldsAcks
	w.timer.Reset(pollPeriod)
	return how != holdInput
}

func (c *conn) paceWait() *paceWait {
	w, ok := c.b.pacing.waits.Load(c)
	if !ok {
		w = &paceWait{timer: time.AfterFunc(pollPeriod, c.io.Wake)}
		c.b.pacing.waits.Store(c, w)
	}
	return w.(*paceWait)
}

// releaseAcks sends the acknowledgements that were held back, if the subscribers have caught up.
func (c *conn) releaseAcks(t *worker) error {
	w := c.paceWait()
	how := c.brakeFor(t, w.offer, t.find(w.offer.Topic))
	if how != noBrake {
		w.timer.Reset(pollPeriod)
	}
	if how == holdAcks && !c.b.draining.Load() {
		return nil
	}
	c.flags &^= flagHoldsAcks // a bridge that is not read gets them, so that it sees progress
	return c.sendReadyAcks(t)
}

// endPacing forgets a connection that has ended.
func (c *conn) endPacing() {
	if w, ok := c.b.pacing.waits.LoadAndDelete(c); ok {
		w.(*paceWait).timer.Stop()
	}
}

// brakeFor looks at the queues that a message of the bridge goes to. A shared subscription is as full as its emptiest
// member.
func (c *conn) brakeFor(t *worker, o store.Offer, e *route.Entry[*session]) (how brake) {
	x := &c.b.pacing
	o.Publisher, o.Ahead = c.s.ClientID(), len(t.run)+int(x.loggedMessages.Load())
	o.AheadBytes = int(min(x.loggedBytes.Load(), 1<<27)) + len(t.run)*o.Size
	t.fills = t.fills[:0]
	for i := range e.Subs {
		if f, ok := t.fillOf(&e.Subs[i], &o); ok {
			t.fills = append(t.fills, f)
		}
	}
	for _, g := range e.Groups {
		least, members := store.Fill{Percent: -1}, g.Members()
		for i := range members {
			if f, ok := t.fillOf(&members[i], &o); ok && (least.Percent < 0 || f.Percent < least.Percent) {
				least = f
			}
		}
		if least.Percent >= 0 {
			least.Of = "$share/" + g.Name() + "/" + g.Filter().Filter
			t.fills = append(t.fills, least)
		}
	}
	if c.b.cluster != nil {
		t.fills = c.b.cluster.Fills(o, t.fills)
	}
	for _, f := range t.fills {
		if f.Percent >= holdAcksFrom || x.count.Load() > 0 {
			how = max(how, c.judgeFill(f, t.nowNano))
		}
	}
	return how
}

// fillOf returns how full the queue of a connected subscriber is with a message. ok is false if the bridge does not
// wait for this subscriber, or if the cluster has the queue.
func (t *worker) fillOf(sub *route.Sub[*session], o *store.Offer) (f store.Fill, ok bool) {
	s := sub.To
	if s.load.Load() < 0 || s.forward || s.ClientID() == o.Publisher {
		return f, false
	}
	limits := t.opts.limits()
	var n, bytes int
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case !s.reachable():
		return f, false
	case s.io == nil:
		queue := s.inProcess().queue
		n, limits.Messages, limits.Bytes, f.Direct = len(queue), cap(queue), 0, true
	case o.QoS == 0 || sub.QoS == 0:
		bytes, limits.Messages, limits.Bytes = max(0, s.io.Queued()-s.out.Send.Bytes), 0, t.opts.MaxOutboundBytes
		n, f.Direct = min(bytes, 1), true
	case t.b.cluster != nil:
		return f, false
	default:
		if s.store != nil {
			n, bytes = s.store.Queued()
		}
		n, bytes = n+s.out.Send.Queued(), bytes+s.out.Send.QueueBytes
	}
	f.Of, f.Percent = s.ClientID(), limits.Percent(n+o.Ahead, bytes+o.AheadBytes, o.Size)
	return f, true
}

// judgeFill returns the brake for one queue, and remembers since when it is above the marks.
func (c *conn) judgeFill(f store.Fill, now int64) brake {
	x := &c.b.pacing
	x.mu.Lock()
	defer x.mu.Unlock()
	defer func() { x.count.Store(int32(len(x.filling))) }()
	x.sweep(now)
	if f.Percent < holdAcksFrom {
		delete(x.filling, f.QueueName)
		return noBrake
	}
	q := x.filling[f.QueueName]
	if q == nil {
		q = &fillingQueue{aboveFirst: now}
		x.filling[f.QueueName] = q
	}
	if q.seen = now; f.Percent < holdInputFrom {
		q.aboveSecond = 0
	} else if q.aboveSecond == 0 {
		q.aboveSecond = now
	}
	switch {
	case q.aboveSecond != 0 && now-q.aboveSecond < int64(paceLimit):
		return holdInput
	case now-q.aboveFirst < int64(paceLimit):
		return holdAcks
	case q.aboveSecond != 0 && !q.logged:
		q.logged = true
		c.b.log.Warn("subscriber does not catch up, bridges no longer wait for it", "client", f.Of, "bridge", c.s.ClientID())
	}
	return noBrake
}

// sweep forgets the queues that no bridge has met for an hour. The caller holds mu.
func (x *pacing) sweep(now int64) {
	if x.filling == nil {
		x.filling = map[store.QueueName]*fillingQueue{}
	}
	if now-x.swept < int64(time.Hour) {
		return
	}
	for name, q := range x.filling {
		if q.seen <= x.swept {
			delete(x.filling, name)
		}
	}
	x.swept = now
}

// loggedMessage is a message of a bridge on its way through the log of a cluster.
type loggedMessage struct {
	store.Completer
	pacing *pacing
	size   int64
}

// track counts a message until the completer that it returns is called.
func (x *pacing) track(p *packet.Publish, c store.Completer) *loggedMessage {
	m := &loggedMessage{c, x, store.MessageSize(p)}
	m.count(+1)
	return m
}

func (m *loggedMessage) count(n int64) {
	m.pacing.loggedMessages.Add(n)
	m.pacing.loggedBytes.Add(n * m.size)
}

// Done implements store.Completer.
func (m *loggedMessage) Done(tok uint64, err error) {
	m.count(-1)
	m.Completer.Done(tok, err)
}
