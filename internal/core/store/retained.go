package store

import (
	"strings"
	"sync/atomic"

	"github.com/myelin-mqtt/myelin/internal/core/route"
	"github.com/myelin-mqtt/myelin/packet"
)

// MessageSize returns the size of a message as it counts towards limits: the bytes of its topic and payload.
func MessageSize(m *packet.Publish) int64 { return int64(len(m.Topic()) + len(m.Payload())) }

// TooManyRetained reports whether a store has more retained messages, or more bytes of them, than the rules allow.
func (r Rules) TooManyRetained(s Stats) bool {
	return (r.MaxRetained > 0 && s.Retained > r.MaxRetained) || (r.MaxRetainedBytes > 0 && s.RetainedBytes > r.MaxRetainedBytes)
}

// RetainedMessages is the part of an Engine that holds the retained messages in memory. The caller
// must serialize changes. Retained, RetainedMessage and RetainedSize may be called at any time. The zero value is empty
// and has no limits.
type RetainedMessages struct {
	maxMessages int
	maxBytes    int64
	messages    route.Retained[*packet.Publish]
	bytes       atomic.Int64
	roster      roster // presence messages, which do not count towards the limits and the size above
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

// RetainedSize returns the number of retained messages and their bytes.
func (r *RetainedMessages) RetainedSize() (messages int, bytes int64) {
	return r.messages.Len(), r.bytes.Load()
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
	growth := MessageSize(m)
	old, replaces := r.messages.Get(topic)
	if replaces {
		growth -= MessageSize(old)
	}
	tooMany := r.maxMessages > 0 && !replaces && r.messages.Len() >= r.maxMessages
	tooLarge := r.maxBytes > 0 && growth > 0 && r.bytes.Load()+growth > r.maxBytes
	if tooMany || tooLarge {
		return false, r.removeOrdinary(topic) || removed
	}
	r.messages.Set(topic, m)
	r.bytes.Add(growth)
	return true, false
}

// RemoveRetained removes the retained message of a topic and reports whether there was one.
func (r *RetainedMessages) RemoveRetained(topic string) bool {
	return r.removeOrdinary(topic) || (strings.HasPrefix(topic, PresencePrefix) && r.roster.remove(topic))
}

func (r *RetainedMessages) removeOrdinary(topic string) bool {
	old, had := r.messages.Delete(topic)
	if had {
		r.bytes.Add(-MessageSize(old))
	}
	return had
}
