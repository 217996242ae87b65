package load

import (
	"context"
	"sync/atomic"

	"github.com/myelin-mqtt/myelin/client"
)

// receiver receives messages on one connection. Its handler is never called concurrently.
type receiver struct {
	f     *flow
	index int

	got        atomic.Uint64
	kept       atomic.Uint64 // Offline: the acknowledged messages among those received
	duplicated atomic.Uint64
	reordered  atomic.Uint64
	strays     atomic.Uint64
}

// handle records a message: its position in the stream, its latency, and the space it frees in the publisher's
// window.
func (r *receiver) handle(m *client.Received) {
	f := r.f
	s, ok := readStamp(m.Payload)
	if !ok || s.run != f.nonce || len(m.Payload) != f.plan.Size || m.QoS != f.plan.QoS || !r.mine(s.stream) {
		r.strays.Add(1)
		return
	}
	at := int64(m.At.Sub(f.epoch))
	v, skipped := r.place(s)
	switch v {
	case again:
		r.duplicated.Add(1)
		return
	case late:
		r.reordered.Add(1)
	}
	r.got.Add(1)
	p := f.pubs[int(s.stream)/f.plan.each()]
	p.at.Store(at)
	if f.plan.Load == Offline { // its latency would include the absence
		if f.Outage == nil || s.seq < p.promised(r.index) {
			r.kept.Add(1)
		}
		return
	}
	if f.measured(s.due) {
		f.main.add(r.index, at-s.due, at-s.due-s.waited)
	}
	events := int64(1)
	if f.plan.QoS == 0 && f.plan.Load != Shared { // skipped messages are lost, and free their place in the window
		events += int64(skipped)
		if v == late {
			events = 0
		}
	}
	if events > 0 {
		p.complete(events)
	}
}

// mine reports whether the receiver should receive the stream.
func (r *receiver) mine(stream uint32) bool {
	p := &r.f.plan
	if stream >= uint32(p.streams()) {
		return false
	}
	pub, t := int(stream)/p.each(), int(stream)%p.each()
	switch p.Load {
	case P2P, Request:
		return pub == r.index
	case FanIn:
		return pub%p.Subscribers == r.index
	case Offline:
		return t == r.index
	}
	return true
}

// place determines the position of a message in its stream.
func (r *receiver) place(s stamp) (verdict, uint64) {
	f := r.f
	switch f.plan.Load {
	case FanOut:
		return f.seqs[r.index*f.plan.streams()+int(s.stream)].see(s.seq)
	case Shared:
		// Each member gets a part of each stream. Only the messages of a part are ordered.
		mu := &f.stripes[int(s.stream)%len(f.stripes)]
		mu.Lock()
		v, skipped := f.seqs[s.stream].see(s.seq)
		mu.Unlock()
		if v == again {
			return again, 0
		}
		last := &f.last[r.index*f.plan.streams()+int(s.stream)]
		if s.seq < *last {
			return late, skipped
		}
		*last = s.seq + 1
		return inOrder, skipped
	}
	return f.seqs[s.stream].see(s.seq)
}

// responder answers requests with their payload.
func (f *flow) responder(ctx context.Context, c Conn) client.Handler {
	return func(m *client.Received) {
		answer := client.Message{Topic: m.ResponseTopic, Payload: m.Payload, QoS: f.plan.QoS, Correlation: m.Correlation}
		if answer.Topic == "" { // below 5.0
			answer.Topic = client.ResponseTopicV3(m.Topic)
		}
		if err := c.PublishAsync(ctx, &answer, nil); err != nil && !f.closing.Load() {
			f.note(err)
		}
	}
}
