package bridge

import (
	"bytes"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// retainedBurst follows the retained messages that the far end sends after a SUBSCRIBE. No packet marks their end, so
// the burst lasts until they pause. A nil burst has no messages.
type retainedBurst struct {
	filters []string // of the far end
	seen    map[string]bool
	pause   time.Duration
	end     time.Time
}

// newRetainedBurst starts to track a burst, or returns nil if there are no filters. handshake is how long it took to
// set up the session; a slower far end may leave longer gaps in its burst.
func newRetainedBurst(filters []string, handshake time.Duration) *retainedBurst {
	if len(filters) == 0 {
		return nil
	}
	pause := min(time.Second+handshake, 10*time.Second)
	return &retainedBurst{filters: filters, seen: map[string]bool{}, pause: pause, end: time.Now().Add(pause)}
}

// isFirst notes a retained message of the far end, and reports whether it is the first of its topic in the burst.
func (b *retainedBurst) isFirst(name string) bool {
	if b == nil || b.seen[name] || !matchesAny(b.filters, name) {
		return false
	}
	b.seen[name] = true
	b.prolong()
	return true
}

// prolong lets the pause that ends the burst begin now.
func (b *retainedBurst) prolong() {
	if b != nil {
		b.end = time.Now().Add(b.pause)
	}
}

func (b *retainedBurst) hasEnded() bool { return b == nil || time.Now().After(b.end) }

// trackConflicts prepares for topics on which both brokers have a retained message. In such a conflict the local
// message wins, unless it has come from the far end itself. The bridge sends its copies once the far end's burst of
// retained messages is over.
//
// The result tracks that burst for each newly subscribed two-way rule that matches local retained messages. It is nil
// if there is no such rule. If the previous connection ended during a burst, the filters of that burst are tracked
// again.
func (l *Link) trackConflicts(fresh []string, handshake time.Duration) *retainedBurst {
	if l.conflicts != nil {
		fresh = slices.Concat(fresh, l.conflicts.filters)
	}
	l.yielded = map[string]bool{}
	var contested []string
	for _, r := range l.Both {
		covers := func(f string) bool { return topic.Covers(f, r.Remote) }
		if l.Retain && slices.ContainsFunc(fresh, covers) && l.retains(r.Local) {
			contested = append(contested, r.Remote)
		}
	}
	return newRetainedBurst(contested, handshake)
}

// keepsLocal decides a conflict, and reports whether to skip m, the far end's message. If the far end has written the
// topic last, the local message is only a copy, and must not replace what its writer has sent since.
func (f *flow) keepsLocal(m *forward.Message, local string) bool {
	kept := f.link.retainedMessage(local)
	if len(kept.Payload) > 0 && (!hasMark(&kept, m.Topic, f.from) || hasMark(&m.Message, local, f.to)) {
		return true
	}
	f.link.yielded[local] = true
	return f.link.retainsPayload(local, m.Payload)
}

// repeatRemoval removes a topic locally once more, if the far end's message has come while its removal m waited.
func (f *flow) repeatRemoval(m *forward.Message, remote string) {
	if len(m.Payload) > 0 || !f.link.yielded[m.Topic] {
		return
	}
	if kept := f.link.retainedMessage(m.Topic); hasMark(&kept, remote, f.to) {
		f.from.removeRetained(m.Topic)
	}
}

func (p *peer) removeRetained(name string) {
	p.unsent = packet.AppendMessage(p.unsent, &packet.Message{Topic: name}, p.version, packet.PublishOpts{Retain: true})
}

// isOutdatedCopy reports whether m is a copy of the far end's retained message that a later message has replaced.
// remote is the topic of m at the far end.
func (f *flow) isOutdatedCopy(t *transfer, m *forward.Message, remote string) bool {
	if len(m.User) == 0 || t.isQoS2Resend() || !hasMark(&m.Message, remote, f.to) {
		return false
	}
	return f.link.yielded[m.Topic] || !f.link.retainsPayload(m.Topic, m.Payload)
}

// retains reports whether the local broker has a retained message for a filter.
func (l *Link) retains(filter string) (yes bool) {
	_ = l.Broker.Retained(filter, "", func(broker.RetainedInfo) bool { // the filter is valid
		yes = true
		return false
	})
	return yes
}

// retainsPayload reports whether the local broker retains exactly this payload for the topic name.
func (l *Link) retainsPayload(name string, payload []byte) bool {
	return len(payload) > 0 && bytes.Equal(l.retainedMessage(name).Payload, payload)
}

// retainedMessage returns the local broker's retained message for the topic name, or a zero message.
func (l *Link) retainedMessage(name string) (m packet.Message) {
	_ = l.Broker.Retained(name, "", func(r broker.RetainedInfo) bool { // an invalid topic has no message
		m = *r.Message()
		return false
	})
	return m
}
