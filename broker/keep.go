package broker

import (
	"unsafe"

	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/packet"
)

// A message from a client is a view into the loop's input. It is only copied if it has to wait or may be sent again.

// copies is what outlives the turn of a message. Each is made once, for all subscribers that need it.
type copies struct {
	kept  *packet.Publish // the whole message, or nil
	topic string          // may be empty
}

// keep returns c.kept, and makes it if necessary.
func (w *worker) keep(p *packet.Publish, c *copies) *packet.Publish {
	if c.kept == nil {
		c.kept = w.keepMessage(p)
	}
	return c.kept
}

// keepMessage returns a copy of p that outlives the turn, with the time of arrival.
func (w *worker) keepMessage(p *packet.Publish) *packet.Publish {
	k := p.Keep(w.now)
	k.Nano = w.nowFraction()
	return k
}

// nowFraction returns the nanoseconds of the current second, as Publish.Nano has them: never 0.
func (w *worker) nowFraction() uint32 { return uint32(max(1, w.nowNano%1e9)) }

// windowSlot returns the slot of a message that is sent now. A session that ends with its connection never sends it
// again, so topic and time are enough. But another member may need the message of a group, and observers get all of a
// lost one. The caller holds s.mu.
func (w *worker) windowSlot(s *session, p *packet.Publish, f *sendOptions) (x qos.Slot) {
	if f.kept != nil || s.durable() || f.group != 0 || w.wants(event.Published) {
		return w.slot(p, f)
	}
	if f.topic == "" {
		f.topic = w.keepTopic(p.Topic())
	}
	x.QoS = f.qos
	x.Flags = f.flags
	x.Summarize(f.topic, len(p.Payload()), w.now)
	return x
}

// slot returns a slot with the whole message.
func (w *worker) slot(p *packet.Publish, f *sendOptions) qos.Slot {
	return qos.Slot{Msg: w.keep(p, &f.copies), SubID: f.subID, SubIDs: f.subIDs, Group: f.group, QoS: f.qos, Flags: f.flags}
}

// topicBlock is the memory that the copies of several topics share.
const topicBlock = 512

// keepTopic copies a topic that the cache of routes does not have.
func (w *worker) keepTopic(name []byte) string {
	if len(name) > cap(w.topics)-len(w.topics) {
		w.topics = make([]byte, 0, max(len(name), topicBlock))
	}
	at := len(w.topics)
	w.topics = append(w.topics, name...)
	return unsafe.String(&w.topics[at], len(name))
}

// messageOf returns the message of a slot for a report of its loss, without its payload if that was not kept. It
// returns nil if the receiver has the message.
func messageOf(x *qos.Slot) *packet.Publish {
	if x.Msg != nil {
		return x.Msg
	}
	topic, at := x.Summary()
	if topic == "" {
		return nil
	}
	m, _ := packet.NewPublish(&packet.Message{Topic: topic, QoS: x.QoS}, at) // the topic was checked when it arrived
	return m
}
