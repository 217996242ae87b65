package store

import (
	"context"
	"errors"

	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/packet"
)

// A tracked message has an ID in its Stamp. The engine keeps a row in its ledger for each copy that it queues, and
// records the copy's fate in the commit that removes it. It never reads a message for that. The broker reports the fate
// of direct deliveries, which bypass the queues.

// ErrLedgerFull refuses a tracked message, because the ledger has no room for its rows. It is also an ErrQuota.
var ErrLedgerFull error = ledgerFullError{}

type ledgerFullError struct{}

func (ledgerFullError) Error() string { return "too many tracked messages wait for their outcomes" }

// Is makes errors.Is true for ErrQuota.
func (ledgerFullError) Is(target error) bool { return target == ErrQuota }

// ErrCannotTrack means that a cluster still has a format without a ledger.
var ErrCannotTrack = errors.New("messages cannot be tracked until all nodes of the cluster have been upgraded")

// Tracker is the part of an Engine that keeps the outcomes of tracked messages. A method with a context may block.
type Tracker interface {
	// Ledger returns the ledger, for queries. A cluster may replace it.
	Ledger() *outcome.Ledger
	// SyncLedger waits until the ledger has the rows of all messages that were accepted before the call.
	SyncLedger(ctx context.Context) error
	// CanTrack reports whether Publish accepts tracked messages. Once it is true, it stays true.
	CanTrack() bool
	// PublishesOutcomes reports whether this broker is the one that has to publish and prune the outcomes now.
	PublishesOutcomes() bool
	// AddDirect records that the broker is about to deliver a retained message directly, after its publication.
	AddDirect(id outcome.ID, clientID string)
	// SettleDirect records the fate of a direct delivery.
	SettleDirect(id outcome.ID, clientID string, f outcome.Fate)
	// MarkPublished and Prune call the methods of the same names of the ledger. A crash may undo them.
	MarkPublished(ctx context.Context, keys []outcome.Key) error
	Prune(ctx context.Context, g outcome.Garbage) error
	// WithdrawTracked drops the copies of the given messages that Session.Next has not returned, and reports each as
	// Withdrawn. It counts the rows that have stored copies, and returns when the change is durable. A dry run only
	// counts.
	WithdrawTracked(ctx context.Context, ids []outcome.ID, dryRun bool) (outcome.Withdrawal, error)
}

// Tracking is what Engine.Publish needs to begin a tracked message. Publish then completes only after the commit, and
// refuses the message if the disk is full, whatever its QoS.
type Tracking struct {
	Head outcome.Head
	// MaxSize limits the ledger, in bytes; see outcome.Ledger.Fits.
	MaxSize int64
	// Direct has a client ID for each direct delivery, and NoMember says that a shared subscription has no member to
	// take the message. A Cluster ignores both, because it finds the recipients itself.
	Direct   []string
	NoMember bool
}

// Fits reports whether a single broker's ledger has room for the message. nameOf returns the client ID of a target.
func (t *Tracking) Fits(l *outcome.Ledger, to []Target, nameOf func(Session) string) bool {
	names := 0
	for _, clientID := range t.Direct {
		names += len(clientID)
	}
	for i := range to {
		names += len(nameOf(to[i].To))
	}
	return l.Fits(outcome.Cost(&t.Head, len(t.Direct)+len(to), names), t.MaxSize)
}

// Begin adds the message to a single broker's ledger, with all rows except those of its targets.
func (t *Tracking) Begin(l *outcome.Ledger, to []Target, nameOf func(Session) string) {
	l.Begin(t.Head, false)
	for i := range to {
		l.LimitShare(t.Head.ID, nameOf(to[i].To), t.MaxSize)
	}
	for _, clientID := range t.Direct {
		l.Add(t.Head.ID, clientID, outcome.Copy{})
	}
	if t.NoMember {
		l.Miss(t.Head.ID, "", outcome.Drop(event.DropNoMember, false))
	}
}

// MoveRow applies the move of a tracked message to a single broker's ledger. from is the copy in the old queue, if
// there is one. The Receiver gets a direct copy, which the store releases if it queues the message.
func (x *Move) MoveRow(l *outcome.Ledger, from outcome.Copy) {
	id := TrackedID(x.Msg)
	if x.Receiver != "" {
		l.Move(id, outcome.Holder{Client: x.Holder, Copy: from}, outcome.Holder{Client: x.Receiver}, x.WasSent)
		return
	}
	fate := x.Why.Fate(x.WasSent)
	wasStored := l.Settle(from, fate)
	if !wasStored {
		l.SettleDirect(id, x.Holder, fate)
	}
}

// TrackedID returns the ID of a tracked message. It returns zero if m is nil or not tracked.
func TrackedID(m *packet.Publish) (id outcome.ID) {
	if m != nil && IsTracked(m) {
		copy(id[:], m.Note()[1:])
	}
	return id
}

// IsTracked reports whether a message is tracked. It is small enough to be inlined.
func IsTracked(m *packet.Publish) bool {
	note := m.Note()
	return len(note) > 0 && note[0] == trackedStampVersion
}

// RetainedID returns the ID of the retained message on a topic, or zero.
func (r *RetainedMessages) RetainedID(topic string) outcome.ID {
	return TrackedID(r.RetainedMessage(topic))
}

// DropReason returns the reason under which the broker counts the drop.
func (r Reason) DropReason() event.DropReason {
	switch r {
	case Expired:
		return event.DropExpired
	case RetainedFull:
		return event.DropRetainFull
	case SessionEnded:
		return event.DropSessionEnded
	case TooLarge:
		return event.DropTooLarge
	case DiskFull:
		return event.DropDiskFull
	case Unreadable:
		return event.DropUnreadable
	case NoMember:
		return event.DropNoMember
	case Withdrawn:
		return event.DropWithdrawn
	}
	return event.DropQueueFull
}

// Fate returns the fate of a copy that is dropped for this reason.
func (r Reason) Fate(possiblySent bool) outcome.Fate {
	return outcome.Drop(r.DropReason(), possiblySent)
}

// SetAsideFate is the fate of a message that a bridge has moved to its dead letters.
var SetAsideFate = outcome.Answer(packet.ImplementationSpecificError)
