package broker

import (
	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/internal/core/route"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/packet"
)

// A client that sends much has many packets of one kind in each read. They are checked one by one, and then take
// effect together, so that the store and each session are locked once for all of them. A batch ends before any other
// packet takes effect, and at the end of the input.

// batch has packets of the client whose input is handled: either messages or acknowledgements.
type batch struct {
	// A run is messages that go the same way: they have the same QoS and subscribers.
	run   []received
	entry *route.Entry[*session] // of the first of them
	acks  []sess.Ack
}

// received is a client's message in a run.
type received struct {
	packet.Publish // a view into the input
	copies
	verdict sess.Verdict
	enc     packet.Encoder
}

const (
	maxRun  = 64
	maxAcks = 256
)

// joinsBatch reports whether a packet may be handled before the batch has taken effect.
func (b *batch) joinsBatch(typ packet.Type) bool {
	if len(b.acks) > 0 {
		return typ == packet.PUBACK || typ == packet.PUBREC || typ == packet.PUBCOMP
	}
	return typ == packet.PUBLISH || len(b.run) == 0
}

// endBatch lets the collected packets take effect.
func (c *conn) endBatch(w *worker) error {
	switch {
	case len(w.run) > 0:
		return c.publishRun(w)
	case len(w.acks) > 0:
		c.takeAcks(w)
	}
	return nil
}

// collect publishes a message that has passed all checks, or adds it to a run.
func (c *conn) collect(w *worker, p *packet.Publish, e *route.Entry[*session], v sess.Verdict) error {
	if w.wantsChecked(e) {
		w.emit(w.checkedEvent(c.s, p, e))
		logPrefix(c, p.Topic())
	}
	runs := c.mayRun(w, p, e)
	if len(w.run) > 0 && !(runs && w.continuesRun(p, e)) {
		if err := c.endRunBefore(w, p, v); err != nil {
			return err
		}
	}
	if !runs || (len(w.run) == 0 && !w.publishFollows) {
		return c.publishAndAck(w, &publication{msg: p, entry: e}, v)
	}
	if w.run == nil {
		w.run = make([]received, 0, maxRun)
	}
	n := len(w.run) + 1
	w.run = w.run[:n]
	w.entry = e
	x := &w.run[n-1]
	x.Publish, x.copies, x.verdict = *p, copies{topic: e.Name()}, v
	if n == maxRun || w.work+n*len(e.Subs)/deliveriesPerWork > maxWorkPerFeed || (v.Ack != 0 && c.s.in.Recv.Full()) {
		return c.publishRun(w)
	}
	return nil
}

// mayRun reports whether a message needs nothing of its own but a place in the queues of its subscribers.
func (c *conn) mayRun(w *worker, p *packet.Publish, e *route.Entry[*session]) bool {
	return e.Cached() && len(e.Groups) == 0 && !p.Retain() && len(p.Payload())+len(p.Props()) < refPayloadSize &&
		!w.wants(event.Routed) && !w.opts.metered && w.b.cluster == nil && (p.QoS() < 2 || !c.s.durable())
}

// continuesRun reports whether a message goes the same way as the run. Access rules and the history may tell topics
// apart.
func (w *worker) continuesRun(p *packet.Publish, e *route.Entry[*session]) bool {
	return p.QoS() == w.run[0].QoS() &&
		(e == w.entry || (e.SameList(&w.entry.Result) && !w.b.filters() && !(e.Forward && w.b.forwards.History.Load())))
}

// endRunBefore ends the run because of a message that does not belong to it.
func (c *conn) endRunBefore(w *worker, p *packet.Publish, v sess.Verdict) error {
	access := w.access
	err := c.publishRun(w)
	w.access = access
	if err != nil {
		c.abandon(p, v)
	}
	return err
}

// publishRun publishes the messages of the run. An error means that the connection has ended at one of them.
func (c *conn) publishRun(w *worker) (err error) {
	all := w.run
	w.run = all[:0]
	for rest := all; len(rest) > 0; {
		if x := &rest[0]; err != nil {
			c.abandon(&x.Publish, x.verdict)
			rest = rest[1:]
		} else {
			m := publication{msg: &x.Publish, copies: x.copies, entry: w.entry, run: rest}
			err = c.publishAndAck(w, &m, x.verdict)
			rest = rest[len(m.run):]
		}
	}
	for i := range all { // they refer to the input
		all[i].Publish = packet.Publish{}
		all[i].copies = copies{}
		all[i].enc.Reset(nil, 0)
	}
	w.enc = &w.ownEnc
	w.entry = nil
	return err
}

// abandon forgets a message that follows one which has ended the connection. The client will send it again.
func (c *conn) abandon(p *packet.Publish, v sess.Verdict) {
	if v.Ack != 0 && !v.Duplicate && !v.Code.Failed() {
		c.s.in.Acked(v.Ack, p.ID, packet.UnspecifiedError)
	}
}

// storeRun is storeMessage for a run. It shortens the run to the messages that the store has answered for: all but the
// last are pending, and the results are those of the last.
func (w *worker) storeRun(m *publication) (done, bypass bool, err error) {
	e := w.b.optional.runs
	if e == nil || m.msg.QoS() == 0 {
		m.run = m.run[:1]
		done, bypass, err = w.storeMessage(m)
		m.run[0].kept = m.kept
		return done, bypass, err
	}
	all := w.keptRun[:len(m.run)]
	for i := range all {
		x := &m.run[i]
		if i > 0 && m.entry.Forward && len(w.targets) > 0 { // they have the stamp of the first
			all[i] = w.keepWithStamp(&x.Publish, &x.copies)
		} else {
			all[i] = w.keepForStore(m, &x.Publish, &x.copies)
		}
	}
	n, done, err := e.PublishRun(all, w.targets, m.completer, m.token)
	clear(all)
	clear(w.targets)
	m.run = m.run[:n]
	m.storedRun = true
	return done, false, err
}
