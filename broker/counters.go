package broker

import (
	"strings"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/histogram"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/transport"
	"github.com/myelin-mqtt/myelin/packet"
)

// counts are the counters of one turn. They are not atomic, and are added to the broker's before the turn writes.
type counts struct {
	in, out     [packetTypes]uint64 // control packets
	direct      uint64              // messages that were sent in the turn in which they arrived
	clockReadAt int64               // when their duration was last measured, as Turn.Now
	byListener  []listenerCounts    // by Listener.Number; 0: the broker's own
	delayed     delayedSends

	messages, payload uint64 // from the client whose input is handled
}

const packetTypes = packet.AUTH + 1

// addAndReset adds n to the atomic counters, and resets it.
func addAndReset(to []atomic.Uint64, n []uint64) {
	for i, x := range n {
		if x != 0 {
			to[i].Add(x)
			n[i] = 0
		}
	}
}

// listenerCounts are the counters of one turn for the clients of one listener.
type listenerCounts struct {
	Traffic
	to *traffic // nil if nothing was counted yet
}

// Traffic counts messages and the bytes of their payloads. The index is the QoS.
type Traffic struct{ In, Out, BytesIn, BytesOut [3]uint64 }

// traffic is Traffic that several goroutines add to.
type traffic struct{ in, out, bytesIn, bytesOut [3]atomic.Uint64 }

// countsFor returns the counters for a connection, or for the broker's own messages if c is nil.
func (t *worker) countsFor(c *transport.Conn) *listenerCounts {
	if c == nil {
		return &t.counts.byListener[0]
	}
	ln := c.Listener()
	if n := ln.Number(); n < len(t.counts.byListener) && t.counts.byListener[n].to != nil {
		return &t.counts.byListener[n]
	}
	return t.newCountsFor(ln)
}

func (t *worker) newCountsFor(ln *transport.Listener) *listenerCounts {
	for len(t.counts.byListener) <= ln.Number() {
		t.counts.byListener = append(t.counts.byListener, listenerCounts{})
	}
	f := &t.counts.byListener[ln.Number()]
	f.to = &stateOf(ln).traffic
	if ln.URL() == store.ForwardListener { // Stats does not list it
		f.to = t.counts.byListener[0].to
	}
	return f
}

// countPublish counts a message from the client whose input is handled. It is small enough to be inlined.
func (t *worker) countPublish(listener *listenerCounts, p *packet.Publish) {
	listener.countReceived(p)
	t.counts.messages++
	t.counts.payload += uint64(len(p.Payload()))
}

// countReceived counts a published message.
func (f *listenerCounts) countReceived(p *packet.Publish) {
	f.In[p.QoS()]++
	f.BytesIn[p.QoS()] += uint64(len(p.Payload()))
}

// delayedSends collects the delays of messages that had to wait, as long as they belong to the same bucket of the
// histogram.
type delayedSends struct {
	key int
	n   uint64
	sum float64 // seconds
}

// countDelayed counts a message from the store or from a queue that is sent now. It leaves out messages from before the
// connection, which waited for the client, and those read from the disk, which do not have their time of arrival.
func (t *worker) countDelayed(s *session, m *packet.Publish) {
	if m.Nano == 0 || m.At <= s.since {
		return
	}
	sec := max(0, float64(t.nowNano-int64(m.At)*1e9-int64(m.Nano))/1e9)
	l, k := &t.counts.delayed, histogram.Key(sec)
	if l.n > 0 && l.key != k {
		t.b.stats.later.Add(l.key, l.n, l.sum)
		*l = delayedSends{}
	}
	l.key, l.n, l.sum = k, l.n+1, l.sum+sec
}

// Flushing implements transport.Handler. It adds the turn's counters to the broker's.
func (h *handler) Flushing(tt *transport.Turn) {
	n, s := &tt.Local.(*worker).counts, &h.b.stats
	addAndReset(s.packetsIn[:], n.in[:])
	addAndReset(s.packetsOut[:], n.out[:])
	for i := range n.byListener {
		if f := &n.byListener[i]; f.to != nil {
			addAndReset(f.to.in[:], f.In[:])
			addAndReset(f.to.out[:], f.Out[:])
			addAndReset(f.to.bytesIn[:], f.BytesIn[:])
			addAndReset(f.to.bytesOut[:], f.BytesOut[:])
		}
	}
	if n.delayed.n > 0 {
		s.later.Add(n.delayed.key, n.delayed.n, n.delayed.sum)
		n.delayed = delayedSends{}
	}
}

// Flushed implements transport.Handler. It measures how long the messages of the turn took. Reading the clock costs a
// tenth of a message, so turns with few messages share one measurement.
func (h *handler) Flushed(tt *transport.Turn) {
	n := &tt.Local.(*worker).counts
	if n.direct == 0 || n.direct < 16 && tt.Now-n.clockReadAt < int64(time.Millisecond) {
		return
	}
	sec := tt.Took().Seconds()
	h.b.stats.direct.Add(histogram.Key(sec), n.direct, sec*float64(n.direct))
	n.direct, n.clockReadAt = 0, tt.Now
}

func (x *traffic) load() (n Traffic) {
	for q := range x.in {
		n.In[q], n.Out[q] = x.in[q].Load(), x.out[q].Load()
		n.BytesIn[q], n.BytesOut[q] = x.bytesIn[q].Load(), x.bytesOut[q].Load()
	}
	return n
}

// add adds n to the totals.
func (r *Stats) add(n Traffic) {
	for q := range n.In {
		r.PublishIn += n.In[q]
		r.PublishOut += n.Out[q]
		r.PayloadIn += n.BytesIn[q]
		r.PayloadOut += n.BytesOut[q]
	}
}

// refusals returns the refused connections by reason.
func (s *stats) refusals(net transport.Stats, p *clientSlots) map[string]uint64 {
	all := map[string]uint64{
		"connection limit": net.RefusedLimit + p.refusedBySetting.Load(), "descriptor limit": p.refusedByDescriptors.Load(),
		"silent": net.RefusedTimeout + net.Crowded + s.silent.Load(), "address": net.RefusedAddress,
		"tls handshake": net.RefusedTLS, "no upgrade": net.RefusedUpgrade,
	}
	for i := range s.refusedFor {
		code, n := packet.Reason(i), s.refusedFor[i].Load()
		if n > 0 || code.Failed() && code.Allowed(packet.CONNACK) {
			name, _, _ := strings.Cut(strings.ToLower(code.String()), " (")
			all[name] += n
		}
	}
	return all
}

// Inflight returns the number of QoS 1 and 2 messages that were sent and are not fully acknowledged, for all sessions.
func (b *Broker) Inflight() (n int) {
	b.registry.eachSession(func(s *session) {
		s.mu.Lock()
		if s.liveState != nil {
			n += s.out.Send.Live()
		}
		s.mu.Unlock()
	})
	return n
}
