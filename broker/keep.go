package broker

import (
	"unsafe"

	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/packet"
)

// A message from a client is a view into the loop's input. It is only copied if it has to wait or may be sent again.

// copies caches the parts of a message that have been copied out of the read buffer. Each copy is made at most once,
// and all subscribers share it.
type copies struct {
	kept  *packet.Publish // the whole message, or nil
	topic string          // may be empty
}

// keep returns a copy of p that stays valid after the read buffer is reused. The copy is cached in c.
func (w *worker) keep(p *packet.Publish, c *copies) *packet.Publish {
	if c.kept == nil {
		c.kept = w.keepMessage(p)
	}
	return c.kept
}

// keepMessage copies p out of the read buffer, and sets the time of arrival on the copy.
func (w *worker) keepMessage(p *packet.Publish) *packet.Publish {
	k := p.Keep(w.now)
	k.Nano = w.nowFraction()
	return k
}

// nowFraction returns the nanoseconds within the current second, for Publish.Nano. The result is never 0.
func (w *worker) nowFraction() uint32 { return uint32(max(1, w.nowNano%1e9)) }

// windowSlot returns the window entry for a message that is about to be sent. The caller holds s.mu.
//
// A session that is not durable never resends a message, so its entry usually holds only the topic and the time. The
// whole message is still kept if another member of a group may need it, or if an observer would see its loss.
func (w *worker) windowSlot(s *session, p *packet.Publish, f *sendOptions) (x qos.Slot) {
	if f.kept != nil || s.durable() || f.group != 0 || w.wants(event.Published) {
		return w.slot(p, f)
	}
	if f.topic == "" {
		f.topic = w.keepTopic(p.Topic())
	}
	x.QoS = f.qos
	x.Flags = f.flags
	x.Summarize(f.topic, len(p.Payload()), len(p.Props()), w.now)
	return x
}

// slot returns a window or queue entry that holds a copy of the whole message.
func (w *worker) slot(p *packet.Publish, f *sendOptions) qos.Slot {
	return qos.Slot{Msg: w.keep(p, &f.copies), SubID: f.subID, SubIDs: f.subIDs, Group: f.group, QoS: f.qos, Flags: f.flags}
}

// topicBlock is the size of the blocks from which keepTopic allocates, in bytes.
const topicBlock = 512

// keepTopic returns a copy of a topic name. Several copies share one block of memory, to save allocations.
func (w *worker) keepTopic(name []byte) string {
	if len(name) > cap(w.topics)-len(w.topics) {
		w.topics = make([]byte, 0, max(len(name), topicBlock))
	}
	at := len(w.topics)
	w.topics = append(w.topics, name...)
	return unsafe.String(&w.topics[at], len(name))
}

// messageOf returns the message in a slot, so that its loss can be reported. The payload is missing if the slot did not
// keep it. The result is nil if the client has already received the message.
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
