package disk

import (
	"github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// deferredCalls collects calls that must wait until the engine's lock is released: OnDrop for dropped messages, and
// Ready for sessions.
type deferredCalls struct {
	lost        []loss
	wake        []store.Sink
	notRetained bool
	why         store.Reason // it was not retained
}

type loss struct {
	q *queue
	m *packet.Publish
}

// run makes the calls. The caller must not hold mu.
func (l *deferredCalls) run(e *Engine) {
	for _, s := range l.wake {
		s.Ready()
	}
	for _, x := range l.lost {
		e.dropped.Add(1)
		e.o.OnDrop(x.q.ClientID(), x.m, store.QueueFull)
	}
}

// Publish implements store.Engine.
func (e *Engine) Publish(m *packet.Publish, to []store.Target, in store.Inbound, c store.Completer, tok uint64) (done bool, err error) {
	var l deferredCalls
	e.mu.Lock()
	done, err = e.publish(m, to, in, c, tok, &l)
	e.mu.Unlock()
	if l.notRetained {
		e.o.OnDrop("", m, l.why)
	}
	l.run(e)
	return done, err
}

// publish implements Publish. The caller holds mu.
func (e *Engine) publish(
	m *packet.Publish, to []store.Target, in store.Inbound, c store.Completer, tok uint64, l *deferredCalls,
) (done bool, err error) {
	retain := m.Retain() && !in.Redelivery && !e.o.NoRetain
	from, _ := in.From.(*queue)
	if from != nil && from.ended {
		from = nil
	}
	if q, ok := in.WillOf.(*queue); ok && q.will() != nil {
		q.setWill(nil)
		q.armed = false
		q.dropEmptyWindow()
		if !q.ended && e.requestCommit(nil, 0) {
			q.save()
		}
	}
	switch {
	case len(to) == 0 && !retain && from == nil:
		return true, nil
	case e.err != nil:
		return true, e.err
	case e.closing: // otherwise Close would never finish
		return true, ErrClosed
	case e.noRoom(m, len(to), in):
		return true, e.refuse(m, len(to), l)
	case e.o.Limits.Policy == session.Refuse:
		for i := range to {
			if err := to[i].To.(*queue).refuses(int(store.MessageSize(m))); err != nil {
				return true, err
			}
		}
	}
	if retain {
		l.notRetained, l.why = e.retain(m), store.RetainedFull
	}
	if from != nil {
		from.hold(in.ID)
	}
	hard := retain || from != nil
	if n := e.put(m, to, hard, c, tok, l); n == 0 {
		if !hard { // no session takes the message
			return true, nil
		}
		e.requestCommit(c, tok)
		return false, nil
	}
	g := e.open
	g.due, g.sync = true, true
	e.commitDue.Signal()
	return false, nil
}

// put assigns a number to the message and queues it for its targets. It returns how many of them accept it. The caller
// holds mu.
func (e *Engine) put(m *packet.Publish, to []store.Target, hard bool, c store.Completer, tok uint64, l *deferredCalls) (n int32) {
	g := e.open
	lsn := g.first + uint64(len(g.entries))
	t0 := uint32(len(g.targets))
	bytes := uint32(store.MessageSize(m))
	// untilCommitted, because the next queue may push the message out of the first one if all are full together.
	g.entries = append(g.entries, entry{m: m, t0: t0, untilCommitted: true})
	e.lsn = lsn
	g.bytes += cost(m)
	var second []store.Target // sessions that match several times get the message again, under another number
	for i := range to {
		t := &to[i]
		q := t.To.(*queue)
		if q.last == lsn {
			second = append(second, *t)
			continue
		}
		if q.enqueue(m, t, lsn, bytes, l) {
			g.targets = append(g.targets, target{q: q, deliveryOpts: optsOf(t)})
			n++
		}
	}
	if n == 0 {
		g.entries = g.entries[:len(g.entries)-1]
		e.lsn--
		g.bytes -= cost(m)
		return 0
	}
	x := &g.entries[len(g.entries)-1]
	x.t1, x.c, x.tok, x.untilCommitted = uint32(len(g.targets)), c, tok, hard
	x.live += n
	g.segment.live += int64(n)
	if len(second) > 0 {
		x.untilCommitted = true // c covers both numbers
		e.put(m, second, true, nil, 0, l)
	} else if x.live == 0 && !hard {
		e.skipWrite(g, x)
	}
	return n
}

// retain replaces or removes the retained message of a topic. full reports that m was rejected because of a limit. The
// caller holds mu. [MQTT-3.3.1-5] [MQTT-3.3.1-6] [MQTT-3.3.1-7]
func (e *Engine) retain(m *packet.Publish) (full bool) {
	if len(m.Payload()) == 0 {
		e.unretain(m.Topic())
		return false
	}
	stored, removed := e.SetRetained(m)
	switch {
	case stored:
		e.open.batch.Set(retainedKey(m.Topic()), appendMessage(make([]byte, 0, messageSize(m)), m), nil)
	case removed:
		e.open.batch.Delete(retainedKey(m.Topic()), nil)
	}
	return !stored
}

func (e *Engine) unretain(topic []byte) {
	if e.RemoveRetained(string(topic)) {
		e.open.batch.Delete(retainedKey(topic), nil)
	}
}

// ExpireRetained implements store.Engine.
func (e *Engine) ExpireRetained(m *packet.Publish) {
	e.mu.Lock()
	current := e.RetainedMessage(string(m.Topic())) == m
	if current {
		if e.requestCommit(nil, 0) {
			e.unretain(m.Topic())
		} else { // the engine has failed: only memory can change
			e.RemoveRetained(string(m.Topic()))
		}
	}
	e.mu.Unlock()
	if current {
		e.expired.Add(1)
		e.o.OnDrop("", m, store.Expired)
	}
}
