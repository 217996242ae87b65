package diagnosis

import (
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/budget"
	"github.com/myelin-mqtt/myelin/internal/observe/traffic"
	"github.com/myelin-mqtt/myelin/internal/payload/sparkplug"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// observing collects the broker's traffic while there are requests for it. At other times it costs nothing.
type observing struct {
	broker *broker.Broker

	mu     sync.Mutex // guards the fields below
	now    *observation
	closed bool
	run    sync.WaitGroup
}

// observedFor is how long traffic is collected after the last request.
const observedFor = 30 * time.Second

// maxWaitingBytes limits the topics and payloads that wait for the collector.
const maxWaitingBytes = 16 << 20

// observation collects traffic from the first request until half a minute after the last one.
type observation struct {
	events  chan traffic.Event
	waiting atomic.Int64             // bytes of the topics and payloads in events
	samples [4]traffic.Sampler       // by kind
	filters atomic.Pointer[[]string] // topics whose payloads are needed
	stop    chan struct{}

	maxWaiting int64

	mu      sync.Mutex // guards the fields below
	traffic *traffic.Collector
	asked   time.Time
}

// collected calls f with the traffic collected so far, and returns how it was sampled. The first call starts the
// collection.
func (o *observing) collected(f func(now time.Time, c *traffic.Collector)) Sample {
	now := time.Now()
	x := o.begin(now)
	if x == nil { // the server ends
		f(now, traffic.New(now, 0))
		return Sample{now.UTC().Truncate(time.Second), 1}
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.asked = now
	f(now, x.traffic)
	if filters := x.traffic.Filters(now); len(filters) > 0 {
		x.filters.Store(&filters)
	} else {
		x.filters.Store(nil)
	}
	sample := Sample{x.traffic.Since().UTC().Truncate(time.Second), 1}
	for i := range x.samples {
		sample.Sampled = max(sample.Sampled, x.samples[i].Every())
	}
	return sample
}

func (o *observing) begin(now time.Time) *observation {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.now == nil && !o.closed {
		memory := budget.OfProgram()
		x := &observation{
			events: make(chan traffic.Event, memory.Share(8192)), maxWaiting: memory.Share(maxWaitingBytes), stop: make(chan struct{}),
			traffic: traffic.New(now, int(memory.Share(traffic.MaxBytes))), asked: now,
		}
		o.now = x
		stop := o.broker.Observe(x.observe)
		o.run.Go(func() {
			defer stop()
			x.collect(func() bool { return o.end(x) })
		})
	}
	return o.now
}

// end ends an observation if its last request is older than observedFor.
func (o *observing) end(x *observation) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	x.mu.Lock()
	defer x.mu.Unlock()
	if time.Since(x.asked) < observedFor {
		return false
	}
	o.now = nil
	return true
}

func (o *observing) close() {
	o.mu.Lock()
	if o.now != nil && !o.closed {
		close(o.now.stop)
	}
	o.closed = true
	o.now = nil
	o.mu.Unlock()
	o.run.Wait()
}

// collect adds events to the traffic until ended returns true.
func (x *observation) collect(ended func() bool) {
	tick := time.NewTicker(observedFor / 10)
	defer tick.Stop()
	for {
		select {
		case <-x.stop:
			return
		case <-tick.C:
			if ended() {
				return
			}
		case e := <-x.events:
			x.mu.Lock()
			now := time.Now()
			x.add(now, &e)
			for range min(len(x.events), 256) {
				e := <-x.events
				x.add(now, &e)
			}
			x.mu.Unlock()
		}
	}
}

// add passes an event from x.events to the collector. The caller holds mu.
func (x *observation) add(now time.Time, e *traffic.Event) {
	x.waiting.Add(-eventBytes(e))
	x.traffic.Add(now, e)
}

func eventBytes(e *traffic.Event) int64 { return int64(len(e.Topic) + len(e.Payload)) }

// observe is called by the broker for each message.
func (x *observation) observe(o broker.Observation) {
	if o.Message == nil {
		return
	}
	kind := [...]traffic.Kind{
		broker.Published: traffic.Published, broker.Sent: traffic.Sent, broker.Lost: traffic.Lost, broker.Refused: traffic.Refused,
	}[o.Kind]
	e := traffic.Event{Kind: kind, Weight: x.samples[kind].Weight(rand.Uint64(), func() int64 { return time.Now().UnixNano() })}
	most := traffic.MaxValue
	if filters := x.filters.Load(); filters != nil && kind == traffic.Published {
		name := string(o.Message.Topic())
		if slices.ContainsFunc(*filters, func(f string) bool { return topic.Match(f, name) }) {
			most = traffic.MaxJSON
		}
	}
	if kind == traffic.Published && sparkplug.IsBirth(o.Message.Topic()) {
		most = traffic.MaxJSON // it names the metrics of other topics
	}
	if e.Weight == 0 && most == traffic.MaxValue {
		return
	}
	if x.waiting.Load() >= x.maxWaiting {
		x.samples[kind].Halve() // the collector is too slow
		return
	}
	payload := o.Message.Payload()
	e.QoS = uint8(o.Message.QoS())
	e.Retain = o.Message.Retain()
	e.Client = o.ClientID
	e.Topic = string(o.Message.Topic())
	e.Size = len(payload)
	if kind == traffic.Published {
		e.Payload = slices.Clone(payload[:min(len(payload), most)])
	}
	if most == traffic.MaxJSON && len(o.Message.Props()) <= traffic.MaxProperties {
		e.Header = new(packet.Message)
		o.Message.View(e.Header)
		e.Header.Payload = nil // it is the only part that refers to the broker's buffer
	}
	x.waiting.Add(eventBytes(&e))
	select {
	case x.events <- e:
	default:
		x.waiting.Add(-eventBytes(&e))
		x.samples[kind].Halve()
	}
}
