package load

import (
	"context"
	"sync/atomic"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

// receiver receives messages on one connection. Its handler is never called concurrently.
type receiver struct {
	f     *flow
	index int

	got        atomic.Uint64
	kept       atomic.Uint64 // Offline: received messages that the broker had acknowledged
	duplicated atomic.Uint64
	reordered  atomic.Uint64
	strays     atomic.Uint64
}

// handle records a message from a client.
func (r *receiver) handle(m *client.Received) {
	if s, ok := r.check(m.Payload, m.QoS); ok {
		r.arrived(s, 1, int64(m.At.Sub(r.f.epoch)))
	}
}

// check parses the stamp of a received message. If the message does not belong to this run, or has the wrong size or
// QoS, check counts it as a stray and returns false.
func (r *receiver) check(payload []byte, qos packet.QoS) (stamp, bool) {
	s, ok := r.f.plan.stampIn(payload)
	if f := r.f; !ok || s.run != f.nonce || len(payload) != f.plan.Size || qos != f.plan.QoS {
		r.strays.Add(1)
		return s, false
	}
	return s, true
}

// arrived records the arrival of n consecutive messages, the first of which has the stamp s. It checks their order,
// records their latency, and returns credit to their publisher.
func (r *receiver) arrived(s stamp, n int, at int64) {
	f := r.f
	if !r.mine(s.stream) {
		r.strays.Add(uint64(n))
		return
	}
	p := f.pubs[int(s.stream)/f.plan.topicsPerPublisher()]
	lossy := f.plan.QoS == 0 && f.plan.Load != Shared // skipped messages are lost, and give their credit back
	var fresh, kept, freed uint64
	for end := s.seq + uint64(n); s.seq < end; s.seq++ {
		v, skipped := r.place(s)
		switch v {
		case again:
			r.duplicated.Add(1)
			continue
		case late:
			r.reordered.Add(1)
		}
		fresh++
		switch {
		case f.copies == 0: // Offline
			if f.Outage == nil || s.seq < p.promised(r.index) {
				kept++
			}
		case !lossy:
			freed++
		case v != late:
			freed += 1 + skipped
		}
	}
	if fresh == 0 {
		return
	}
	r.got.Add(fresh)
	p.at.Store(at)
	if f.copies == 0 { // the latency would include the absence
		r.kept.Add(kept)
		return
	}
	if f.measured(s.due) {
		f.main.add(r.index, int(fresh), at-s.due, at-s.due-s.waited)
	}
	p.complete(0, int64(freed))
}

// mine reports whether the receiver should receive the stream.
func (r *receiver) mine(stream uint32) bool {
	p := &r.f.plan
	if stream >= uint32(p.streams()) {
		return false
	}
	pub := int(stream) / p.topicsPerPublisher()
	t := int(stream) % p.topicsPerPublisher()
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

// place records a message's sequence number, and classifies the message as in order, late or duplicate. It also returns
// the size of any gap in the sequence just before this message.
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
