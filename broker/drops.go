package broker

import (
	"errors"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// DropReason is why a message was dropped.
type DropReason uint8

// The reasons to drop a message.
const (
	// DropQueueFull: the session's queue was full.
	DropQueueFull DropReason = iota
	// DropSlow: it has QoS 0, and the client's send queue is full.
	DropSlow
	// DropExpired: its expiry interval had passed.
	DropExpired
	// DropTooLarge: it exceeds the subscriber's Maximum Packet Size [MQTT-3.1.2-25], Options.MaxPayloadSize, or, from
	// an MQTT 3.x client, Options.MaxPacketSize.
	DropTooLarge
	// DropDenied: the access rules forbid publishing or receiving it.
	DropDenied
	// DropRetainFull: it was not retained, because there are too many retained messages.
	DropRetainFull
	// DropNoMember: no member of the shared subscription can get it.
	DropNoMember
	// DropSessionEnded: it was queued in a session that has ended.
	DropSessionEnded
	// DropRefused: it was refused, because a queue is full or the store has failed. Its publisher was told.
	DropRefused
	// DropUnreadable: it cannot be read from the disk.
	DropUnreadable
	// DropSubscriber: an in-process subscriber is too slow.
	DropSubscriber
	// DropDiskFull: the disk is full, so a message with QoS 0 was not retained or queued, or the history lacks one.
	DropDiskFull
	// DropQuota: its publisher or its subscriber is over a quota.
	DropQuota
	// DropOverload: it has QoS 0, and the broker is overloaded.
	DropOverload
	// DropHook: Options.OnPublish has refused it, or has changed it into a message that cannot be published.
	DropHook
	dropReasons
)

var dropNames = [dropReasons]string{"queue full", "slow consumer", "expired", "too large", "denied", "retained full",
	"no member", "session ended", "refused", "unreadable", "slow subscriber", "disk full", "over quota", "overload", "hook"}

// DropReasons returns all reasons.
func DropReasons() []DropReason {
	all := make([]DropReason, dropReasons)
	for i := range all {
		all[i] = DropReason(i)
	}
	return all
}

// code returns the closest reason code of the standard.
func (d DropReason) code() packet.Reason {
	switch d {
	case DropQueueFull, DropSlow, DropRetainFull, DropRefused, DropSubscriber, DropDiskFull, DropQuota, DropOverload:
		return packet.QuotaExceeded
	case DropTooLarge:
		return packet.PacketTooLarge
	case DropDenied:
		return packet.NotAuthorized
	case DropNoMember:
		return packet.NoMatchingSubscribers
	}
	return packet.UnspecifiedError
}

// String returns the name that logs and counters use.
func (d DropReason) String() string {
	if d < dropReasons {
		return dropNames[d]
	}
	return "unknown"
}

// recordDrop counts a lost message and calls Events.Dropped. For each reason it logs the first loss on a connection. If
// s is nil, no particular session is affected, and it logs one loss per hour. The caller may hold any lock.
func (b *Broker) recordDrop(s *session, m *packet.Publish, why DropReason) {
	b.countForwardDrop(s, why)
	b.countDrop(Lost, s, m, why, "")
}

// recordRefusal is recordDrop for a message that is not accepted from its publisher s. blame is the access rule, quota
// or setting that caused it, or empty. That and more are added to the log line.
func (b *Broker) recordRefusal(s *session, m *packet.Publish, why DropReason, blame string, more ...any) {
	b.countDrop(Refused, s, m, why, blame, more...)
}

// recordDenial is recordRefusal for a message that an access rule forbids.
func (b *Broker) recordDenial(s *session, m *packet.Publish, rule string) {
	b.stats.deniedPubs.Add(1)
	b.recordRefusal(s, m, DropDenied, rule)
}

// recordStoreRefusal records a message that the store has refused. The loss belongs to the session whose full queue has
// caused it, or else to the publisher. m is nil if the refusal comes later.
func (b *Broker) recordStoreRefusal(from *session, m *packet.Publish, err error) {
	if q, ok := errors.AsType[*store.QuotaError](err); ok {
		if s := b.sessionOf(q.ClientID); s != nil && s != from {
			b.recordDrop(s, m, DropRefused)
			return
		}
	}
	b.recordRefusal(from, m, DropRefused, "")
}

func (b *Broker) countDrop(kind ObservationKind, s *session, m *packet.Publish, why DropReason, blame string, more ...any) {
	observe(b.observers.load(), s, Observation{Kind: kind, Why: why, Message: m})
	b.stats.drops[why].Add(1)
	name := "" // without m, only the store has the message
	if m != nil {
		name = string(m.Topic())
	}
	describe := func(about ...any) []any {
		if about = append(about, "why", why.String()); why != DropHook { // the hook chooses the code, see its cause
			about = append(about, "code", why.code().String())
		}
		if m == nil {
			return about
		}
		return append(about, "topic", name, "qos", m.QoS())
	}
	if s == nil {
		if f := b.options().Events.Dropped; f != nil {
			f("", name, why)
		}
		last, now := b.stats.lastLogged[why].Load(), b.now()
		if (last == 0 || now-last > int64(time.Hour)) && b.stats.lastLogged[why].CompareAndSwap(last, now) {
			b.log.Warn("message dropped, further drops are only counted for an hour", describe()...)
		}
		return
	}
	b.losses.add(lossKey{s.ClientID(), kind == Refused, why}, name, b.now())
	if f := b.options().Events.Dropped; f != nil {
		f(s.ClientID(), name, why)
	}
	if s.loggedDrops.Load()&(1<<why) == 0 && s.loggedDrops.Or(1<<why)&(1<<why) == 0 {
		about := more
		switch {
		case blame == "":
		case why == DropQuota:
			about = append(about, "quota", blame)
		case why == DropTooLarge:
			about = append(about, "setting", blame)
		default:
			about = append(about, "rule", blame)
		}
		address, user := b.registry.peer(s)
		b.log.Warn("message dropped, further drops are only counted",
			describe(append(about, "client", s.ClientID(), "user", user, "address", address)...)...)
	}
}

// storeDropped is called by the store for each message that it drops.
func (b *Broker) storeDropped(clientID string, m *packet.Publish, why store.Reason) {
	reason := DropQueueFull
	switch why {
	case store.Expired:
		reason = DropExpired
	case store.RetainedFull:
		reason = DropRetainFull
	case store.SessionEnded:
		reason = DropSessionEnded
	case store.DiskFull:
		reason = DropDiskFull
	case store.Unreadable:
		reason = DropUnreadable
	case store.NoMember:
		reason = DropNoMember
	}
	b.recordDrop(b.sessionOf(clientID), m, reason)
}

// sessionOf returns the session to which the losses of a client are recorded, or nil.
func (b *Broker) sessionOf(clientID string) *session {
	if clientID == "" {
		return nil
	}
	s := b.registry.lookup(clientID)
	if s == nil && b.shape.routesInStore() {
		s = b.absent.get(clientID)
	}
	return s
}
