package traffic

import (
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// Limits of the messages that are kept of a topic.
const (
	maxMessages     = 20
	maxMessageBytes = 8 << 10 // of a payload
)

// MaxProperties is the size of the largest properties that are kept with a message, in bytes.
const MaxProperties = 2 << 10

// Message is one of the last messages of a topic.
type Message struct {
	Value
	// Header has the flags and properties, but no payload. It is nil if they are not known.
	Header *packet.Message
	// Sparkplug has the metrics of a payload in Sparkplug B as JSON, or is nil.
	Sparkplug []byte
}

// Messages returns the last messages of a topic, the oldest first, and collects further ones for some minutes. The list
// begins with the message that was the last one at the first call. retained may be nil; it stands for that message if
// it is the same, or if none was seen.
func (c *Collector) Messages(now time.Time, name string, retained *Message) (all []Message, ok bool) {
	if !c.lines.follow(now, name) {
		return nil, false
	}
	all, begun := c.messages[name]
	if begun {
		return slices.Clone(all), true
	}
	first := retained
	if n := c.find(name); n != nil && n.last != nil {
		if retained != nil && retained.continues(n.last) {
			first.Client = n.last.Client
			first.At = n.last.At
		} else {
			first = &Message{Value: *n.last}
		}
	}
	c.messages[name] = nil
	if first != nil {
		first.Sparkplug = c.lines.decode(name, &first.Value)
		c.lines.keep(name, *first)
	}
	return slices.Clone(c.messages[name]), true
}

// continues reports whether the payload has the size and the beginning of one that may be cut.
func (m *Message) continues(cut *Value) bool {
	return m.Size == cut.Size && slices.Equal(m.Payload[:min(len(m.Payload), len(cut.Payload))], cut.Payload)
}

// keep adds a message to those of its topic, if they were asked for.
func (l *lines) keep(name string, m Message) {
	all, wanted := l.messages[name]
	if !wanted {
		return
	}
	if len(all) == maxMessages {
		all = slices.Delete(all, 0, 1)
	}
	if len(m.Sparkplug) > maxDecodedBytes {
		m.Sparkplug = nil
	}
	m.Payload = slices.Clone(m.Payload[:min(len(m.Payload), maxMessageBytes)])
	l.messages[name] = append(all, m)
}
