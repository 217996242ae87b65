package store

import (
	"hash/crc32"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/route"
	"github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/packet"
)

// The limits for the presence messages of clients that are offline. They are part of the cluster's format.
const (
	maxOffline      = 10_000
	maxOfflineBytes = 4 << 20
	// KeepOffline is how long a client is remembered after its connection.
	KeepOffline = 30 * 24 * time.Hour
	// keepVisitor is how long a client is remembered if its only connection was shorter than ShortVisit. Such clients
	// are often scripts with random identifiers, and must not displace devices.
	keepVisitor, ShortVisit = 24 * time.Hour, time.Minute
)

// roster holds the retained presence messages. It has its own limits, so that presence messages and other retained
// messages never displace each other.
type roster struct {
	messages route.Retained[*packet.Publish]
	now      int64 // the time of the message that was set last, in Unix milliseconds

	// The remaining fields cover only the messages of offline clients.
	due   session.Deadlines[string] // by topic
	count int
	bytes int64
}

// tieBits is the number of low bits of a deadline that hold a hash of the topic, to break ties. The higher bits hold
// the time in milliseconds.
const tieBits = 20

func (r *roster) set(name string, m *packet.Publish, p *Presence) {
	if old, replaces := r.messages.Set(name, m); replaces {
		r.uncount(name, old)
	}
	r.now = p.Time.UnixMilli()
	if SaysOnline(m) {
		return
	}
	keep := KeepOffline
	if p.Connections == 1 && p.Time.Sub(p.OnlineSince) < ShortVisit {
		keep = keepVisitor
	}
	r.due.Set(name, p.Time.Add(keep).UnixMilli()<<tieBits|int64(crc32.ChecksumIEEE(m.Topic()))&(1<<tieBits-1))
	r.count++
	r.bytes += MessageSize(m)
}

func (r *roster) remove(name string) bool {
	old, had := r.messages.Delete(name)
	if had {
		r.uncount(name, old)
	}
	return had
}

func (r *roster) uncount(name string, m *packet.Publish) {
	if !SaysOnline(m) {
		r.due.Remove(name)
		r.count--
		r.bytes -= MessageSize(m)
	}
}

// HasPresence reports whether there is any presence message.
func (r *RetainedMessages) HasPresence() bool { return r.roster.messages.Len() > 0 }

// TrimPresence removes presence messages of offline clients if the messages are too old or exceed the limits. It
// returns the topics of the removed messages. The result does not depend on the order in which the messages were set.
//
// Call TrimPresence after SetRetained(m). It does nothing unless m is a presence message. The timestamp in m serves as
// the current time.
func (r *RetainedMessages) TrimPresence(m *packet.Publish) (removed []string) {
	x := &r.roster
	if !IsPresence(m.Topic()) {
		return nil
	}
	for last := int64(-1); x.count > 0; {
		name, due := x.due.First()
		withinLimits := x.count <= maxOffline && x.bytes <= maxOfflineBytes
		// Messages with equal deadlines are removed together, because their order is not defined.
		if due != last && due>>tieBits > x.now && withinLimits {
			break
		}
		x.remove(name)
		removed = append(removed, name)
		last = due
	}
	return removed
}
