package load

import (
	"context"
	"encoding/binary"
	"errors"
	"sync/atomic"

	"github.com/myelin-mqtt/myelin/client"
)

// publisher sends on one connection. Only its worker sends, while other goroutines may record acknowledgements and
// deliveries.
type publisher struct {
	f     *flow
	w     *worker
	index int

	// Only the worker uses the fields below.
	c       Conn
	link    *link // replaces c, if it is not nil
	m       client.Message
	payload []byte
	topics  []string
	k       uint64 // messages so far
	dead    bool
	unsent  uint64 // messages that the client did not accept

	off int64 // when writeOff last gave the window back

	queued    atomic.Bool // the publisher is in worker.ready
	sent      atomic.Uint64
	answered  atomic.Int64 // messages that wait for no acknowledgement any more
	delivered atomic.Int64 // deliveries that are not awaited any more
	acked     atomic.Uint64
	refused   atomic.Uint64
	failed    atomic.Uint64
	at        atomic.Int64 // time of the last acknowledgement or delivery
}

// underway returns the numbers of outstanding acknowledgements and deliveries.
func (p *publisher) underway() (acks, deliveries int64) {
	sent := int64(p.sent.Load())
	if p.f.acks {
		acks = max(sent-p.answered.Load(), 0)
	}
	return acks, max(sent*p.f.copies-p.delivered.Load(), 0)
}

// room returns how many more messages may be sent now without exceeding Plan.Window or Plan.Credit.
func (p *publisher) room() int {
	f := p.f
	acks, deliveries := p.underway()
	room := int64(maxWindow)
	if f.acks {
		room = int64(f.plan.Window) - acks
	}
	if f.copies > 0 {
		room = min(room, int64(f.plan.credit())-(deliveries+f.copies-1)/f.copies)
	}
	return int(room)
}

// complete records that acknowledgements and deliveries are no longer outstanding.
func (p *publisher) complete(acks, deliveries int64) {
	if acks > 0 {
		p.answered.Add(acks)
	}
	if deliveries > 0 {
		p.delivered.Add(deliveries)
	}
	if !p.f.plan.Open() && !p.queued.Load() && !p.f.stopped.Load() && p.room() > 0 {
		p.w.offer(p)
	}
}

// fill sends the messages for which there is room. It returns false when the run is over.
func (p *publisher) fill(ctx context.Context) bool {
	room := p.room()
	if room <= 0 || p.dead {
		return true
	}
	now := p.f.clock() // read once, because the client accepts the following messages within microseconds
	n := p.f.admit(now, room)
	p.send(ctx, n, timing{now, now})
	return n == room
}

// send passes n messages to the link or the client.
func (p *publisher) send(ctx context.Context, n int, t timing) {
	before := p.k
	if p.link != nil {
		p.sent.Add(uint64(n))
		p.k += uint64(n)
		p.link.flights.add(n, t)
		p.link.touch()
	} else {
		for ; n > 0 && !p.dead; n-- {
			p.publish(ctx, t)
		}
	}
	if f := p.f; f.lag != nil && f.measured(t.due) {
		f.lag.add(p.index, int(p.k-before), t.sent-t.due, 0)
	}
}

// stamp returns the stamp of message n, and the index of its topic.
func (p *publisher) stamp(n uint64, t timing) (s stamp, turn int) {
	if each := uint64(len(p.topics)); each > 1 {
		turn = int(n % each)
		n /= each
	}
	return stamp{run: p.f.nonce, stream: uint32(p.index*len(p.topics) + turn), seq: n, due: t.due, waited: t.sent - t.due}, turn
}

// publish passes one message to the client.
func (p *publisher) publish(ctx context.Context, t timing) {
	f := p.f
	if p.payload == nil {
		p.payload = make([]byte, f.plan.Size)
	}
	s, turn := p.stamp(p.k, t)
	s.put(p.payload)
	f.plan.fill(p.payload)
	p.m.Topic = p.topics[turn]
	p.m.Payload = p.payload
	p.m.QoS = f.plan.QoS
	if f.plan.Load == Request {
		p.m.ResponseTopic = client.ResponseTopicV3(p.m.Topic)
		p.m.Correlation = binary.BigEndian.AppendUint64(p.m.Correlation[:0], p.k)
	}
	var done func(client.Receipt, error)
	if f.acks {
		r := f.receipts.Get().(*receipt)
		r.p = p
		r.timing = t
		done = r.fn
	}
	p.sent.Add(1) // before its acknowledgement or delivery can arrive
	err := p.c.PublishAsync(ctx, &p.m, done)
	if err == nil {
		p.k++
		return
	}
	p.sent.Add(^uint64(0))
	p.dead = true // its connection is closed, or the run is over
	if ctx.Err() == nil && !f.closing.Load() {
		p.unsent++
		f.note(err)
	}
}

// promised returns how many messages on topic t must arrive. Normally that is every message sent. In a run with an
// outage, only acknowledged messages count.
func (p *publisher) promised(t int) uint64 {
	k := p.k
	n := uint64(len(p.topics))
	if p.f.Outage != nil {
		k = p.acked.Load()
	}
	return (k + n - 1 - uint64(t)) / n
}

// acknowledged records the acknowledgements of n messages.
func (p *publisher) acknowledged(n int, t timing) {
	f := p.f
	at := f.clock()
	p.acked.Add(uint64(n))
	p.at.Store(at)
	if f.measured(t.due) {
		f.ack.add(p.index, n, at-t.due, at-t.sent)
	}
	p.complete(int64(n), 0)
}

// giveUp records a message that will be neither acknowledged nor delivered.
func (p *publisher) giveUp(err error) {
	if p.f.closing.Load() {
		return
	}
	p.f.note(err)
	if _, ok := errors.AsType[*client.ReasonError](err); ok {
		p.refused.Add(1)
	} else {
		p.failed.Add(1)
	}
	p.complete(1, p.f.copies)
}

// receipt is the pooled completion callback for one message passed to PublishAsync.
type receipt struct {
	p *publisher
	timing
	fn func(client.Receipt, error)
}

// done records the outcome of the message, and returns r to the pool. It runs on one of the client's goroutines.
func (r *receipt) done(_ client.Receipt, err error) {
	p := r.p
	t := r.timing
	p.f.receipts.Put(r)
	if err == nil {
		p.acknowledged(1, t)
	} else {
		p.giveUp(err)
	}
}
