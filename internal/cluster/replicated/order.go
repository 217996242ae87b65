package replicated

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/route"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// QoS 0 messages travel by two paths: retained messages go through the log, and the rest are relayed directly, in
// frames. Three rules keep them in order [MQTT-4.6.0-5]:
//
//   - While a message is on its way through the log, later messages of its topic go through the log too.
//   - A frame waits at its receiver for the blocks that its sender had applied.
//   - A block waits at each node for the frames that its writer had sent there.
//
// If such a wait times out, the messages that were overtaken within their topic count as lost, and are not delivered.

// maxOrderWait is how long relayed messages wait for the log, or the log for relayed messages. After a timeout, the
// slow path is not waited for again until it makes progress.
const maxOrderWait = time.Second

// progress counts the messages that one node has relayed to another.
type progress struct {
	stream   uint64 // random, and new at each start of either node
	messages uint64
}

// bulkyHold counts the bulky messages of a topic that are in the log only to keep their order.
type bulkyHold struct {
	messages int
	since    time.Time // none of them is older; once that is maxBulkyWait ago, it stays until all have left the log
}

// holdTopic makes the messages of r's topic go through the log until release is called. It returns nil if r must be
// dropped instead: a stream of bulky messages that follow each other into the log would never leave it.
func (e *Engine) holdTopic(r *record) (release func()) {
	f := &e.relaying
	name := string(r.msg.Topic())
	follows := r.kind == kindPublish && r.tracking == nil && e.isBulkyAndUnstored(r.msg)
	var entered time.Time
	if follows {
		entered = time.Now()
		f.mu.Lock()
		hold := f.heldBulky[name]
		f.mu.Unlock()
		if hold.messages > 0 && time.Since(hold.since) > maxBulkyWait {
			return nil
		}
	}
	change := func(by int) {
		f.mu.Lock()
		defer f.mu.Unlock()
		addCount(&f.held, name, by)
		if follows {
			hold := cmp.Or(f.heldBulky[name], bulkyHold{since: entered})
			if by < 0 && time.Since(hold.since) <= maxBulkyWait {
				hold.since = entered
			}
			hold.messages += by
			put(&f.heldBulky, name, hold)
			if hold.messages == 0 {
				delete(f.heldBulky, name)
			}
		}
		f.holding.Store(len(f.held) > 0)
	}
	change(+1)
	return func() { change(-1) }
}

// isBulkyAndUnstored reports whether the QoS 0 message m is bulky, and would normally be relayed.
func (e *Engine) isBulkyAndUnstored(m *packet.Publish) bool {
	if size := len(m.Bytes()); size <= bulkySize || size > largeFrame || m.Retain() || e.relaying.off.Load() {
		return false
	}
	st := e.state.Load()
	return !st.needsLog(route.NewCache(st.listeners, 1).Find(m.Topic()).Subs)
}

// addCount changes a count, and deletes it at zero.
func addCount(counts *map[string]int, name string, by int) {
	put(counts, name, (*counts)[name]+by)
	if (*counts)[name] == 0 {
		delete(*counts, name)
	}
}

// takesLog reports whether the QoS 0 messages of a topic have to go through the log.
func (f *relaying) takesLog(name []byte) bool {
	if f.off.Load() || f.detour.Load() {
		return true
	}
	if !f.holding.Load() {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.held[string(name)] > 0
}

// announceRelayed writes to the log how much this node has relayed, before a message of the topic takes the log.
func (e *Engine) announceRelayed(topic []byte) {
	f := &e.relaying
	f.mu.Lock()
	defer f.mu.Unlock()
	for node, box := range f.outboxes {
		e.flushTopic(box, topic)
		e.announce(node, box)
	}
}

// announce writes to the log how many messages this node has relayed to node, if that number has changed. The caller
// holds relaying.mu.
func (e *Engine) announce(node string, box *outbox) {
	if box.announced != box.posted {
		box.announced = box.posted
		e.propose(record{kind: kindRelayed, name: node, relayed: box.posted}, nil, 0)
	}
}

// delivered tracks how far this node has delivered the messages from the log and the messages relayed by each node.
type delivered struct {
	// turn is held from checking the order of messages until they are delivered. Lock it before mu.
	turn  sync.Mutex
	early map[string]early // by node; guarded by turn
	// overtaken holds, by node and topic, the end of the relayed messages that a logged one has passed. turn guards it.
	overtaken map[string]map[string]progress

	mu       sync.Mutex
	changed  chan struct{} // closed at the next change; nil if nothing waits for that
	position uint64
	missed   uint64 // the position that a frame has waited for in vain
	frames   map[string]progress
	overdue  map[string]overdue
	silent   map[string]bool // the nodes whose frames a block has waited for in vain
}

func (d *delivered) notify() {
	if d.changed != nil {
		close(d.changed)
		d.changed = nil
	}
}

// await waits up to limit for reached to return true, and reports whether it did. The caller holds mu, which is
// released while waiting.
func (d *delivered) await(limit time.Duration, reached func() bool) bool {
	for began := time.Now(); !reached(); {
		left := limit - time.Since(began)
		if left <= 0 {
			return false
		}
		if d.changed == nil {
			d.changed = make(chan struct{})
		}
		changed := d.changed
		d.mu.Unlock()
		select {
		case <-changed:
		case <-time.After(left):
		}
		d.mu.Lock()
	}
	return true
}

func (d *delivered) advance(position uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.position = position
	d.notify()
}

// reaches waits up to limit for the log to be delivered up to position, and reports whether it was.
func (d *delivered) reaches(position uint64, limit time.Duration) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.await(limit, func() bool { return d.position >= position })
}

// awaitPosition waits up to maxOrderWait until this node has delivered the log's messages up to position. It reports
// whether the position was reached. After a timeout, later calls do not wait at all until delivery reaches the position
// that timed out.
func (d *delivered) awaitPosition(position uint64) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.position >= d.missed && !d.await(maxOrderWait, func() bool { return d.position >= position }) {
		d.missed = position
	}
	return d.position >= position
}

// addFrame records that a frame was delivered, and returns how many messages are missing before it.
func (d *delivered) addFrame(h frameHeader, messages int) (missing uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	reached := progress{h.before.stream, h.before.messages + uint64(messages)}
	if last := d.frames[h.node]; last.stream == reached.stream { // it is ahead if the frame was written off
		missing = h.before.messages - min(last.messages, h.before.messages)
		reached.messages = max(last.messages, reached.messages)
	}
	put(&d.frames, h.node, reached)
	if x, is := d.overdue[h.node]; is {
		d.overdue[h.node] = overdue{progress: x.progress}
	}
	delete(d.silent, h.node)
	d.notify()
	return missing
}

// awaitRelayed waits for relayed messages from the given node. That node has announced in a block that it sent them.
func (e *Engine) awaitRelayed(node string, begun uint64, want progress) {
	if want.stream == 0 {
		return
	}
	e.delivered.announced(node, begun, want)
	if want.messages == 0 || !slices.Contains(e.net.Peers(), node) {
		return
	}
	d := &e.delivered
	d.mu.Lock()
	defer d.mu.Unlock()
	arrived := func() bool { return d.frames[node].stream == want.stream && d.frames[node].messages >= want.messages }
	if !d.silent[node] && !d.await(maxOrderWait, arrived) {
		put(&d.silent, node, true)
	}
}

// early records the topics of relayed messages that were delivered too early. Such a message should have waited for
// this node to reach a certain log position, but was delivered before that.
type early struct {
	position uint64
	topics   map[string]bool
}

// maxEarlyTopics limits the size of early.topics. Once the limit is reached, every topic counts as being in the set.
const maxEarlyTopics = 1 << 16

func (x early) has(topic []byte) bool {
	return x.topics[string(topic)] || len(x.topics) == maxEarlyTopics
}

// deliverFrame delivers the messages of a frame, and returns how many were lost before it or overtaken.
func (e *Engine) deliverFrame(h frameHeader, arrivals []store.Arrival) (missing uint64) {
	d := &e.delivered
	all := len(arrivals)
	inTime := d.awaitPosition(h.after)
	d.turn.Lock()
	defer d.turn.Unlock()
	d.mu.Lock()
	if got := d.frames[h.node]; got.stream == h.before.stream && got.messages > h.before.messages { // they were written off
		arrivals = arrivals[min(uint64(all), got.messages-h.before.messages):]
	}
	d.mu.Unlock()
	if topics := d.overtaken[h.node]; topics != nil {
		left := len(arrivals)
		number := h.before.messages + uint64(all-left)
		arrivals = slices.DeleteFunc(arrivals, func(a store.Arrival) bool {
			number++
			end := topics[string(a.Msg.Topic())]
			return end.stream == h.before.stream && number <= end.messages
		})
		missing = uint64(left - len(arrivals))
	}
	if !inTime {
		x := d.early[h.node]
		for i := 0; i < len(arrivals) && len(x.topics) < maxEarlyTopics; i++ {
			put(&x.topics, string(arrivals[i].Msg.Topic()), true)
		}
		put(&d.early, h.node, early{h.after, x.topics})
	}
	e.o.Deliver(arrivals)
	return missing + d.addFrame(h, all)
}

// deliverBlock delivers the messages of a block written by node. It returns how many QoS 0 messages, relayed or logged,
// were overtaken and therefore count as lost.
func (e *Engine) deliverBlock(node string, position uint64, arrivals []store.Arrival) (lost uint64) {
	d := &e.delivered
	atMostOnce := func(a store.Arrival) bool { return a.Msg.QoS() == 0 }
	if !slices.ContainsFunc(arrivals, atMostOnce) {
		e.o.Deliver(arrivals)
		return 0
	}
	behind := func() uint64 { // the announced messages that have not come; it needs mu
		got := d.frames[node]
		want := d.overdue[node]
		if got.stream == want.stream && got.messages < want.messages {
			return want.messages - got.messages
		}
		return 0
	}
	d.mu.Lock()
	if !d.silent[node] && !d.await(maxOrderWait, func() bool { return behind() == 0 }) {
		put(&d.silent, node, true)
	}
	d.mu.Unlock()

	d.turn.Lock()
	defer d.turn.Unlock()
	d.mu.Lock()
	switch topics := d.overtaken[node]; {
	case behind() == 0:
	case len(topics) >= maxEarlyTopics:
		lost = behind()
		d.frames[node] = d.overdue[node].progress
		delete(d.overtaken, node)
	default:
		for _, a := range arrivals {
			if atMostOnce(a) {
				put(&topics, string(a.Msg.Topic()), d.overdue[node].progress)
			}
		}
		put(&d.overtaken, node, topics)
	}
	d.mu.Unlock()
	if x := d.early[node]; position > x.position {
		delete(d.early, node)
	} else {
		all := len(arrivals)
		arrivals = slices.DeleteFunc(arrivals, func(a store.Arrival) bool {
			overtaken := atMostOnce(a) && x.has(a.Msg.Topic())
			if overtaken && store.IsTracked(a.Msg) {
				e.settleOvertaken(store.TrackedID(a.Msg))
			}
			return overtaken
		})
		lost += uint64(all - len(arrivals))
	}
	e.o.Deliver(arrivals)
	return lost
}
