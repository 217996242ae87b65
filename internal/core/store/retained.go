package store

import (
	"strings"
	"sync/atomic"

	"github.com/myelin-mqtt/myelin/internal/core/route"
	"github.com/myelin-mqtt/myelin/packet"
)

// MessageSize returns the size of a message as it counts towards the limits of a queue: the bytes of its topic and
// payload.
func MessageSize(m *packet.Publish) int64 { return int64(len(m.Topic()) + len(m.Payload())) }

// WholeSize returns the size of a message with its properties. Limits that protect the memory or the disk count it.
func WholeSize(m *packet.Publish) int64 { return MessageSize(m) + int64(len(m.Props())) }

// WholeRetained returns the bytes that count towards Rules.MaxRetainedBytes.
func (s Stats) WholeRetained() int64 { return s.RetainedBytes + s.RetainedProps }

// TooManyRetained reports whether a store has more retained messages, or more bytes of them, than the rules allow.
func (r Rules) TooManyRetained(s Stats) bool {
	return (r.MaxRetained > 0 && s.Retained > r.MaxRetained) || (r.MaxRetainedBytes > 0 && s.WholeRetained() > r.MaxRetainedBytes)
}

// NearlyFullOfRetained reports whether the retained messages have reached nine tenths of a limit.
func (r Rules) NearlyFullOfRetained(s Stats) bool {
	s.Retained += r.MaxRetained/10 + 1
	s.RetainedBytes += r.MaxRetainedBytes / 10
	return r.TooManyRetained(s)
}

// RetainedMessages is the part of an Engine that holds the retained messages in memory. The caller
// must serialize changes. Retained, RetainedMessage and RetainedSize may be called at any time. The zero value is empty
// and has no limits.
type RetainedMessages struct {
	// IgnoresProperties leaves the properties out of the limit on bytes, as the older formats of a cluster do.
	IgnoresProperties bool
	// LacksMargin gives small updates no margin above the limit on bytes, as the older formats of a cluster do.
	LacksMargin bool

	maxMessages int
	maxBytes    int64
	messages    route.Retained[*packet.Publish]
	bytes       atomic.Int64 // of the topics and payloads
	properties  atomic.Int64 // in bytes
	roster      roster       // presence messages, which do not count towards the limits and the size above
}

// LimitRetained sets the limits for SetRetained; 0 means no limit. Messages that are already retained stay.
func (r *RetainedMessages) LimitRetained(messages int, bytes int64) {
	r.maxMessages = messages
	r.maxBytes = bytes
}

// Retained implements Engine.
func (r *RetainedMessages) Retained(filter string) *route.Cursor[*packet.Publish] {
	if filter == "" {
		return r.messages.All()
	}
	if MatchesPresence(filter) {
		return r.roster.messages.Cursor(filter)
	}
	return r.messages.Cursor(filter)
}

// RetainedMessage implements Engine.
func (r *RetainedMessages) RetainedMessage(topic string) *packet.Publish {
	m, found := r.messages.Get(topic)
	if !found && strings.HasPrefix(topic, PresencePrefix) {
		m, _ = r.roster.messages.Get(topic)
	}
	return m
}

// RetainedLevels implements Engine.
func (r *RetainedMessages) RetainedLevels(above, after string, limit int) []route.Level[*packet.Publish] {
	return r.below(above).Levels(above, after, limit)
}

// RetainedLevel implements Engine.
func (r *RetainedMessages) RetainedLevel(name string) route.Level[*packet.Publish] {
	return r.below(name + "/").Level(name)
}

// below returns the index that holds the topics beginning with prefix.
func (r *RetainedMessages) below(prefix string) *route.Retained[*packet.Publish] {
	if strings.HasPrefix(prefix, "$SYS/") {
		return &r.roster.messages
	}
	return &r.messages
}

// RetainedSize returns the number of retained messages, the bytes of their topics and payloads, and the bytes of their
// properties.
func (r *RetainedMessages) RetainedSize() (messages int, bytes, properties int64) {
	return r.messages.Len(), r.bytes.Load(), r.properties.Load()
}

// SetRetained makes m the retained message of its topic, unless that would exceed a limit. The result stored reports
// whether m was retained.
//
// If m does not fit, the topic's previous retained message is deleted, because it is now outdated. The result removed
// reports whether that happened.
func (r *RetainedMessages) SetRetained(m *packet.Publish) (stored, removed bool) {
	topic := string(m.Topic())
	if IsPresence(m.Topic()) {
		if p, ok := parsePresence(m); ok {
			r.removeOrdinary(topic)
			r.roster.set(topic, m, &p)
			return true, false
		}
		removed = r.roster.remove(topic)
	}
	growth := r.limitedSize(m)
	old, replaces := r.messages.Get(topic)
	if replaces {
		growth -= r.limitedSize(old)
	}
	tooMany := r.maxMessages > 0 && !replaces && r.messages.Len() >= r.maxMessages
	tooLarge := r.maxBytes > 0 && growth > 0 && r.limitedBytes()+growth > r.maxBytes+r.marginFor(m, replaces)
	if tooMany || tooLarge {
		return false, r.removeOrdinary(topic) || removed
	}
	r.messages.Set(topic, m)
	if replaces {
		r.count(old, -1)
	}
	r.count(m, +1)
	return true, false
}

// marginFor returns by how many bytes m may exceed the limit. A device's state must outlast a flood of new topics, so a
// small update has a margin that new topics cannot take. The margin is bounded, because the messages are in memory.
func (r *RetainedMessages) marginFor(m *packet.Publish, replaces bool) int64 {
	if r.LacksMargin || !replaces || WholeSize(m) > smallRetained {
		return 0
	}
	return r.maxBytes / 8
}

// limitedSize returns the size of a message as it counts towards the limit.
func (r *RetainedMessages) limitedSize(m *packet.Publish) int64 {
	if r.IgnoresProperties {
		return MessageSize(m)
	}
	return WholeSize(m)
}

// limitedBytes returns the sum of limitedSize over all messages.
func (r *RetainedMessages) limitedBytes() int64 {
	if r.IgnoresProperties {
		return r.bytes.Load()
	}
	return r.bytes.Load() + r.properties.Load()
}

// count adds a message to the totals if sign is 1, and subtracts it if sign is -1.
func (r *RetainedMessages) count(m *packet.Publish, sign int64) {
	r.bytes.Add(sign * MessageSize(m))
	r.properties.Add(sign * int64(len(m.Props())))
}

// RemoveRetained removes the retained message of a topic and reports whether there was one.
func (r *RetainedMessages) RemoveRetained(topic string) bool {
	return r.removeOrdinary(topic) || (strings.HasPrefix(topic, PresencePrefix) && r.roster.remove(topic))
}

func (r *RetainedMessages) removeOrdinary(topic string) bool {
	old, had := r.messages.Delete(topic)
	if had {
		r.count(old, -1)
	}
	return had
}
