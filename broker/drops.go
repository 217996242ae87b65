package broker

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// DropReason is why a message was dropped. Its String method returns the name used in logs and counters.
type DropReason = event.DropReason

// Reasons for dropping a message.
const (
	// DropQueueFull: the session's queue was full.
	DropQueueFull DropReason = event.DropQueueFull
	// DropSlow: the message is QoS 0 and the client's send queue is full.
	DropSlow DropReason = event.DropSlow
	// DropExpired: the message expired.
	DropExpired DropReason = event.DropExpired
	// DropTooLarge: the message exceeds the subscriber's Maximum Packet Size [MQTT-3.1.2-25], Options.MaxPayloadSize,
	// or, from an MQTT 3.x client, Options.MaxPacketSize. Or it cannot be stored within Options.MaxMemory.
	DropTooLarge DropReason = event.DropTooLarge
	// DropDenied: the ACL denies publishing or receiving the message.
	DropDenied DropReason = event.DropDenied
	// DropRetainFull: the message was not retained because there are too many retained messages.
	DropRetainFull DropReason = event.DropRetainFull
	// DropNoMember: no member of the shared subscription can receive the message.
	DropNoMember DropReason = event.DropNoMember
	// DropSessionEnded: the message was queued in a session that has ended.
	DropSessionEnded DropReason = event.DropSessionEnded
	// DropRefused: the message was refused because a queue is full or the store or Authorizer failed. The publisher was
	// notified.
	DropRefused DropReason = event.DropRefused
	// DropUnreadable: the message cannot be read from disk.
	DropUnreadable DropReason = event.DropUnreadable
	// DropSubscriber: an in-process subscriber is too slow.
	DropSubscriber DropReason = event.DropSubscriber
	// DropDiskFull: the disk is full, so a QoS 0 message was not retained or queued, or a message was not added to the
	// history.
	DropDiskFull DropReason = event.DropDiskFull
	// DropQuota: the publisher or subscriber exceeded a quota.
	DropQuota DropReason = event.DropQuota
	// DropOverload: the message is QoS 0 and the broker is overloaded.
	DropOverload DropReason = event.DropOverload
	// DropHook: Options.OnPublish refused the message or made it unpublishable, or its stamp cannot be encoded.
	DropHook DropReason = event.DropHook
	// DropWithdrawn: an operator removed the message from the queue.
	DropWithdrawn DropReason = event.DropWithdrawn
	// DropRejected: the subscriber answered with a PUBACK or PUBREC that has an error code.
	DropRejected DropReason = event.DropRejected
	// DropOutcomesFull: a tracked message was refused, because too many others wait for their outcomes.
	DropOutcomesFull DropReason = event.DropOutcomesFull
	// DropUnsubscribed: the message waited for a client that no longer has a matching subscription.
	DropUnsubscribed DropReason = event.DropUnsubscribed
)

// DropReasons returns all reasons.
func DropReasons() []DropReason {
	all := make([]DropReason, event.DropReasons)
	for i := range all {
		all[i] = DropReason(i)
	}
	return all
}

// recordDrop counts a message that the session s has lost, and emits an event for the loss. Only the first loss per
// connection and reason is logged. s is nil if the loss affects no particular session; such losses are logged once per
// hour. The caller may hold a session's lock, but none of the registry's.
func (b *Broker) recordDrop(s *session, m *packet.Publish, why DropReason) {
	b.countForwardDrop(s, why)
	b.countDrop(event.Lost, s, m, why, "")
}

// recordRejection records that the client of s has answered a message with an error code. m is nil if the client has
// accepted the message before. A forward counts the refusals of its destination itself.
func (b *Broker) recordRejection(s *session, m *packet.Publish, code packet.Reason) {
	if m == nil || s.forward {
		return
	}
	b.stats.drops[DropRejected].Add(1)
	e := dropEvent(event.Lost, s, m, DropRejected)
	e.Code = code
	b.emit(e)
	if s.firstOnConnection(markOf(DropRejected)) {
		b.logDrop(s, m, DropRejected, "", []any{"code", code.String()})
	}
}

// recordOversized records that a session has lost a message because the message is too large for the store.
func (b *Broker) recordOversized(s *session, m *packet.Publish) {
	b.countForwardDrop(s, DropTooLarge)
	b.countDrop(event.Lost, s, m, DropTooLarge, "limits.memory", "bytes", len(m.Bytes()))
}

// recordNotRetained records that a message is too large to be retained. from is its publisher, and may be nil.
func (b *Broker) recordNotRetained(from *session, m *packet.Publish) {
	about := []any{"bytes", len(m.Bytes()), "retain", true}
	if from != nil {
		about = append(about, "publisher", from.ClientID())
	}
	b.countDrop(event.Lost, nil, m, DropTooLarge, "limits.memory", about...)
}

// recordRefusal records that a message from the publisher s was not accepted. The parameter blame names the responsible
// access rule, quota or setting, and may be empty. Any remaining arguments are added to the log line as attributes.
func (b *Broker) recordRefusal(s *session, m *packet.Publish, why DropReason, blame string, more ...any) {
	b.countDrop(event.Refused, s, m, why, blame, more...)
}

// recordDenial records that an access rule has forbidden a message from the publisher s.
func (b *Broker) recordDenial(s *session, m *packet.Publish, rule string) {
	b.stats.DeniedPublishes.Add(1)
	b.recordRefusal(s, m, DropDenied, rule)
}

// recordHarmlessDenial is like recordDenial, but leads to no finding. The client's next denial is still logged.
func (b *Broker) recordHarmlessDenial(s *session, m *packet.Publish, rule string) {
	b.stats.DeniedPublishes.Add(1)
	b.stats.drops[DropDenied].Add(1)
	e := dropEvent(event.Refused, s, m, DropDenied)
	e.Harmless = true
	b.emit(e)
	b.logDropHourly(m, DropDenied, rule, []any{"client", s.ClientID()})
}

// recordStoreRefusal records a message that the store has refused. If a subscriber's full queue was the cause, the loss
// is attributed to that subscriber, and otherwise to the publisher. m is nil if the store refused the message
// asynchronously.
func (b *Broker) recordStoreRefusal(from *session, m *packet.Publish, err error) {
	if q, ok := errors.AsType[*store.QuotaError](err); ok {
		if s := b.sessionOf(q.ClientID); s != nil && s != from {
			b.recordDrop(s, m, DropRefused)
			return
		}
	}
	if err == store.ErrLedgerFull {
		b.recordRefusal(from, m, DropOutcomesFull, "outcomes.max_size")
		return
	}
	b.recordRefusal(from, m, DropRefused, "")
}

func (b *Broker) countDrop(kind event.Kind, s *session, m *packet.Publish, why DropReason, blame string, more ...any) {
	b.stats.drops[why].Add(1)
	e := dropEvent(kind, s, m, why)
	e.Text = blame
	b.emit(e)
	switch {
	case why == DropWithdrawn: // Withdraw logs their number
	case s == nil:
		b.logDropHourly(m, why, blame, more)
	case s.firstOnConnection(markOf(why)):
		b.logDrop(s, m, why, blame, more)
	}
}

func dropEvent(kind event.Kind, s *session, m *packet.Publish, why DropReason) event.Event {
	e := messageEvent(kind, s, m)
	e.Why = why
	if m != nil { // else only the store has the message
		e.Topic = string(m.Topic())
	}
	return e
}

// markOf returns the bit of session.marks which says that a drop was logged. There are only 16 such bits. A withdrawal
// is never logged, so the reasons after it share its bit.
func markOf(why DropReason) uint32 { return 1 << min(why, DropWithdrawn) }

// firstOnConnection reports whether a kind of problem occurs for the first time on the current connection, so that it
// is logged only once. It remembers the occurrence by setting the given bit in s.marks.
func (s *session) firstOnConnection(bit uint32) bool {
	if s.marks.Load()&bit != 0 {
		return false
	}
	before := s.marks.Or(bit)
	return before&bit == 0
}

func (b *Broker) logDropHourly(m *packet.Publish, why DropReason, blame string, about []any) {
	if isDue(&b.stats.lastLogged[why], b.now(), time.Hour) {
		about = appendBlame(about, why, blame)
		b.log.Warn("message dropped, further drops are only counted for an hour", describeDrop(about, m, why)...)
	}
}

// isDue reports whether more than an interval has passed since it last returned true. It keeps that time in last.
func isDue(last *atomic.Int64, now int64, interval time.Duration) bool {
	before := last.Load()
	if before != 0 && now-before <= int64(interval) {
		return false
	}
	return last.CompareAndSwap(before, now)
}

func (b *Broker) logDrop(s *session, m *packet.Publish, why DropReason, blame string, about []any) {
	about = appendBlame(about, why, blame)
	address, user := b.registry.peer(s)
	about = append(about, "client", s.ClientID(), "user", user, "address", address)
	if why == DropQueueFull && address != "" && s.marks.Load()&markDefaultWindow != 0 {
		about = append(about, "hint", defaultWindowHint)
	}
	b.log.Warn("message dropped, further drops are only counted", describeDrop(about, m, why)...)
}

// appendBlame appends the attribute that names the responsible quota, setting or access rule, unless blame is empty.
func appendBlame(about []any, why DropReason, blame string) []any {
	switch {
	case blame == "":
		return about
	case why == DropQuota:
		return append(about, "quota", blame)
	case why == DropTooLarge, why == DropOutcomesFull:
		return append(about, "setting", blame)
	}
	return append(about, "rule", blame)
}

// describeDrop appends the attributes of a lost message for the log. m may be nil.
func describeDrop(about []any, m *packet.Publish, why DropReason) []any {
	about = append(about, "why", why.String())
	if why != DropHook && why != DropRejected { // the hook or the client chooses the code
		about = append(about, "code", event.CodeOf(why).String())
	}
	if m == nil {
		return about
	}
	return append(about, "topic", string(m.Topic()), "qos", m.QoS())
}

// storeDropped is called by the store for each message that it drops.
func (b *Broker) storeDropped(clientID string, m *packet.Publish, why store.Reason) {
	if why == store.Expired && clientID == "" && m != nil && store.IsPresence(m.Topic()) { // see forgetPresence
		return
	}
	b.recordDrop(b.sessionOf(clientID), m, why.DropReason())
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
