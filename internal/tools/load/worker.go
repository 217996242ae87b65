package load

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
)

// worker is a goroutine that sends for many publishers.
type worker struct {
	f    *flow
	pubs []*publisher
	pace pace

	wake chan struct{} // signals that ready is not empty
	mu   sync.Mutex
	// ready contains publishers with room in their windows.
	ready []*publisher
}

// publisher sends on one connection. Only its worker sends, while the client's goroutines record acknowledgements.
type publisher struct {
	f     *flow
	w     *worker
	index int

	// Only the worker uses the fields below.
	c       Conn
	m       client.Message
	payload []byte
	topics  []string
	k       uint64 // messages so far
	dead    bool
	unsent  uint64 // messages that the client did not accept

	off int64 // when writeOff last gave the window back

	queued  atomic.Bool // it is in the worker's ready
	sent    atomic.Uint64
	done    atomic.Int64 // events
	acked   atomic.Uint64
	refused atomic.Uint64
	failed  atomic.Uint64
	at      atomic.Int64 // time of the last event
}

// run sends until the flow stops or the planned number is reached.
func (w *worker) run(ctx context.Context) {
	if w.f.plan.Open() {
		w.paced(ctx)
	} else {
		w.windowed(ctx)
	}
}

// windowed sends while there is space in the windows.
func (w *worker) windowed(ctx context.Context) {
	for _, p := range w.pubs {
		p.offer()
	}
	var batch []*publisher
	for {
		select {
		case <-w.wake:
		case <-w.f.stop:
			return
		case <-ctx.Done():
			return
		}
		w.mu.Lock()
		batch, w.ready = w.ready, batch[:0]
		w.mu.Unlock()
		for _, p := range batch {
			p.queued.Store(false) // before checking its window
			if !p.fill(ctx) {
				return
			}
		}
		if w.allDead() {
			return
		}
	}
}

func (w *worker) allDead() bool {
	return !slices.ContainsFunc(w.pubs, func(p *publisher) bool { return !p.dead })
}

// limit returns the number of outstanding events below which a publisher may send.
func (f *flow) limit() int64 { return int64(f.plan.Window-1) * f.events }

// underway returns the number of outstanding events.
func (p *publisher) underway() int64 { return max(int64(p.sent.Load())*p.f.events-p.done.Load(), 0) }

// offer notifies the worker that the publisher may send.
func (p *publisher) offer() {
	if !p.queued.CompareAndSwap(false, true) {
		return
	}
	w := p.w
	w.mu.Lock()
	w.ready = append(w.ready, p)
	w.mu.Unlock()
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// complete records deliveries and acknowledgements.
func (p *publisher) complete(events int64) {
	done := p.done.Add(events)
	if p.f.plan.Open() || p.f.stopped.Load() || p.queued.Load() {
		return
	}
	if int64(p.sent.Load())*p.f.events-done <= p.f.limit() {
		p.offer()
	}
}

// fill sends messages while there is space in the window. It returns false when the run is over.
func (p *publisher) fill(ctx context.Context) bool {
	out := p.underway()
	now := p.f.clock() // read once, because the client accepts the following messages within microseconds
	for room := int64(p.f.plan.Window) - (out+p.f.events-1)/p.f.events; room > 0 && !p.dead; room-- {
		if p.f.stopped.Load() || !p.f.admit(now) {
			return false
		}
		p.send(ctx, now, now)
	}
	return true
}

// Waits of an open loop. Timers are used for the long ones. A late worker keeps sending for at most overtime after the
// end.
const (
	precise  = 2 * time.Millisecond
	overtime = 100 * time.Millisecond
)

// paced sends messages when they are due.
func (w *worker) paced(ctx context.Context) {
	f := w.f
	for i := uint64(0); ; i++ {
		due := w.pace.due(i)
		to := f.to.Load()
		if to > 0 && due >= to { // everything is sent before the end of the duration
			select {
			case <-f.stop:
			case <-ctx.Done():
			}
			return
		}
		now := f.clock()
		for now < due {
			if !w.until(ctx, due) {
				return
			}
			now = f.clock()
		}
		if f.stopped.Load() && now > to+int64(overtime) || ctx.Err() != nil || !f.admit(due) {
			return
		}
		if p := w.pubs[i%uint64(len(w.pubs))]; !p.dead {
			p.send(ctx, due, now)
		} else if w.allDead() {
			return
		}
	}
}

// until waits until a message is due. It returns false if ctx ends.
func (w *worker) until(ctx context.Context, due int64) bool {
	d := time.Duration(due - w.f.clock())
	switch {
	case d > precise:
		return clock.Sleep(ctx, d-precise) == nil
	case d > 0:
		w.f.pause(d)
	}
	return true
}

// send passes one message to the client.
func (p *publisher) send(ctx context.Context, due, now int64) {
	f := p.f
	t := int(p.k % uint64(len(p.topics)))
	stream := uint32(p.index*len(p.topics) + t)
	stamp{run: f.nonce, stream: stream, seq: p.k / uint64(len(p.topics)), due: due, waited: now - due}.put(p.payload)
	p.m.Topic, p.m.Payload, p.m.QoS = p.topics[t], p.payload, f.plan.QoS
	if f.plan.Load == Request {
		p.m.ResponseTopic = client.ResponseTopicV3(p.topics[t])
		p.m.Correlation = binary.BigEndian.AppendUint64(p.m.Correlation[:0], p.k)
	}
	var done func(client.Receipt, error)
	if f.acks {
		fl := f.flights.Get().(*flight)
		fl.p, fl.due, fl.sent = p, due, now
		done = fl.fn
	}
	p.sent.Add(1) // before its acknowledgement or delivery can arrive
	if err := p.c.PublishAsync(ctx, &p.m, done); err != nil {
		p.sent.Add(^uint64(0))
		if ctx.Err() != nil {
			return
		}
		p.dead = true // its connection is closed
		if f.closing.Load() {
			return
		}
		p.unsent++
		f.note(err)
		return
	}
	p.k++
	if f.lag != nil && f.measured(due) {
		f.lag.add(p.index, now-due, 0)
	}
}

// promised returns how many messages on topic t must arrive: all that were sent, or after an outage those that were
// acknowledged.
func (p *publisher) promised(t int) uint64 {
	k, n := p.k, uint64(len(p.topics))
	if p.f.Outage != nil {
		k = p.acked.Load()
	}
	return (k + n - 1 - uint64(t)) / n
}

// flight is a message that waits for its acknowledgement.
type flight struct {
	p         *publisher
	due, sent int64
	fn        func(client.Receipt, error)
}

// acked records the acknowledgement, on a goroutine of the client.
func (fl *flight) acked(_ client.Receipt, err error) {
	p, f := fl.p, fl.p.f
	due, sent := fl.due, fl.sent
	f.flights.Put(fl)
	if err == nil {
		at := f.clock()
		p.acked.Add(1)
		p.at.Store(at)
		if f.measured(due) {
			f.ack.add(p.index, at-due, at-sent)
		}
		p.complete(1)
		return
	}
	if f.closing.Load() {
		return
	}
	f.note(err)
	if _, ok := errors.AsType[*client.ReasonError](err); ok {
		p.refused.Add(1)
	} else {
		p.failed.Add(1)
	}
	p.complete(f.events) // it will not be delivered
}
