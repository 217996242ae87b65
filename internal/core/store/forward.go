package store

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/route"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// A forward is a session that belongs to the broker itself. A worker passes its messages on, for example to a bridge or
// a sink. Its queue is limited by Connection.MaxQueued instead of the usual limits, and its messages have a Stamp.

// ForwardPrefix is the prefix of the client identifiers and topics of forwards. Clients may not use it.
const ForwardPrefix = "$forward/"

// ErrElsewhere refuses the Claim of a forward that is running on another node.
var ErrElsewhere = errors.New("another node runs it")

// ForwardNotice is a message between the nodes of a cluster. The nodes exchange notices to move a forward to a node
// that can reach its destination.
type ForwardNotice struct {
	Forward string `json:"forward"` // its name
	Kind    string `json:"kind"`
	Steps   int    `json:"steps"` // how far the sender gets towards the destination
	From    string `json:"from"`  // Cluster.Notify sets it
}

// ForwardFilter is a subscription of a forward.
type ForwardFilter struct {
	Filter string
	QoS    packet.QoS
	// Patient queues QoS 0 messages too. Retained messages are always queued.
	Patient bool
	// Retained queues the retained messages that match when the filter is new.
	Retained bool
}

// The options of a forward's subscription, apart from the QoS. Retained messages are always queued for a forward.
const (
	// With ForwardOptions, the usual rules decide whether a QoS 0 message that is not retained is queued.
	ForwardOptions = packet.NoLocal | packet.RetainAsPublished
	// With PatientOptions, all QoS 0 messages are queued.
	PatientOptions = ForwardOptions | 2<<packet.RetainHandlingShift
)

// ForwardFlags converts the options of a forward's subscription to the flags that package route uses.
func ForwardFlags(o packet.SubOptions) uint8 {
	if o&PatientOptions == PatientOptions {
		return route.Forward | route.Patient
	}
	return route.Forward
}

// Forwards holds the queue limits of a single broker's forwards, whose client identifiers all begin with $. It is safe
// for concurrent use.
type Forwards struct {
	// History is set if the forward HistoryID feeds the message history. If the broker keeps no history, a sink or a
	// bridge may have that name.
	History atomic.Bool
	// HistoryInTheWay says that the disk is full, and would have room without the queue of the history. The engine sets
	// it.
	HistoryInTheWay atomic.Bool

	historyExcept atomic.Pointer[[]string]
	bridges       sync.Map // by client identifier
	except        sync.Map // the filters that each forward leaves out, by client identifier

	mu     sync.Mutex
	limits atomic.Pointer[map[string]*forwardLimit]
}

type forwardLimit struct {
	maxQueued int64
	fetched   atomic.Int64
}

// SetHistoryExcept sets the topic filters of the messages that the history leaves out.
func (f *Forwards) SetHistoryExcept(filters []string) { f.historyExcept.Store(&filters) }

// BridgeAddress is the Connection.Address of a bridge or a leaf.
const BridgeAddress = "bridge"

// SetBridge records whether a forward is a bridge or a leaf. Only those are recipients of tracked messages.
func (f *Forwards) SetBridge(clientID string, isBridge bool) { f.bridges.Store(clientID, isBridge) }

// IsBridge returns what SetBridge has recorded. f may be nil.
func (f *Forwards) IsBridge(clientID string) bool {
	if f.find(clientID) == nil {
		return false
	}
	is, _ := f.bridges.Load(clientID)
	return is == true
}

// SetExcept records the topic filters of the messages that a forward takes, but does not pass on.
func (f *Forwards) SetExcept(clientID string, filters []string) { f.except.Store(clientID, filters) }

// Omits reports whether a filter from SetExcept matches a topic.
func (f *Forwards) Omits(clientID, name string) bool {
	stored, _ := f.except.Load(clientID)
	filters, _ := stored.([]string)
	return slices.ContainsFunc(filters, func(filter string) bool { return topic.Match(filter, name) })
}

// HistoryOmits reports whether the history leaves out the messages of a topic. They need not reach its queue.
func (f *Forwards) HistoryOmits(name string) bool {
	filters := f.historyExcept.Load()
	return filters != nil && slices.ContainsFunc(*filters, func(filter string) bool { return topic.Match(filter, name) })
}

// find returns the queue limit of the forward clientID, or nil if that session is not a forward. f may be nil.
func (f *Forwards) find(clientID string) *forwardLimit {
	if f == nil || clientID == "" || clientID[0] != '$' || f.limits.Load() == nil {
		return nil
	}
	return (*f.limits.Load())[clientID]
}

// MaxQueued returns the limit of a forward, or 0 for another session. f may be nil.
func (f *Forwards) MaxQueued(clientID string) int64 {
	if l := f.find(clientID); l != nil {
		return l.maxQueued
	}
	return 0
}

// Room returns how many bytes may wait in a forward's queue. That is the forward's limit minus the bytes in flight,
// which Session.Next has already returned. The result is at least 1 for a forward, and 0 for any other session.
func (f *Forwards) Room(clientID string) int64 {
	if l := f.find(clientID); l != nil {
		return max(l.maxQueued-l.fetched.Load(), 1)
	}
	return 0
}

// Fetched returns the counter of the bytes that a forward's worker has fetched but not yet acknowledged. The counter is
// valid until the next Set for that forward. A cluster needs no counter, because such messages stay in its queues.
func (f *Forwards) Fetched(clientID string) *atomic.Int64 {
	return &cmp.Or(f.find(clientID), new(forwardLimit)).fetched
}

// IDs returns the client identifiers of the forwards.
func (f *Forwards) IDs() []string {
	if all := f.limits.Load(); all != nil {
		return slices.Collect(maps.Keys(*all))
	}
	return nil
}

// Set sets the queue limit of a forward, in bytes. A limit of 0 removes the session from the forwards.
func (f *Forwards) Set(clientID string, maxQueued int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	next := map[string]*forwardLimit{}
	if old := f.limits.Load(); old != nil {
		maps.Copy(next, *old)
	}
	next[clientID] = &forwardLimit{maxQueued: maxQueued}
	if maxQueued == 0 {
		delete(next, clientID)
	}
	f.limits.Store(&next)
}

// Stamp says when and from whom the broker has accepted a message. It is the packet.Publish.Note of the message.
type Stamp struct {
	Millis int64 `json:"ms"` // of the wall clock, since 1970; 0: unknown
	// Position increases with each message. If it is 0, the position is the message's Delivery.LSN.
	Position  uint64 `json:"position,omitempty"`
	Publisher string `json:"publisher,omitempty"` // a client identifier
	// ID is zero unless the message is tracked.
	ID outcome.ID `json:"id,omitzero"`
}

// The first byte of an encoded Stamp. The ID of a tracked message follows it.
const (
	stampVersion        = 1
	trackedStampVersion = 2
)

// Append appends the encoding of s to b.
func (s Stamp) Append(b []byte) []byte {
	if s.ID == (outcome.ID{}) {
		b = append(b, stampVersion)
	} else {
		b = append(append(b, trackedStampVersion), s.ID[:]...)
	}
	b = binary.AppendUvarint(b, uint64(s.Millis))
	return append(binary.AppendUvarint(b, s.Position), s.Publisher...)
}

// On returns a copy of m that carries the stamp. m must own its bytes; it must not be a view of a reused buffer.
func (s Stamp) On(m *packet.Publish) *packet.Publish {
	var room [64]byte
	return m.KeepWithNote(m.At, s.Append(room[:0]))
}

// ParseStamp decodes what Append has written.
func ParseStamp(b []byte) (Stamp, bool) {
	var id outcome.ID
	switch {
	case len(b) > 0 && b[0] == stampVersion:
		b = b[1:]
	case len(b) > len(id) && b[0] == trackedStampVersion:
		b = b[1+copy(id[:], b[1:]):]
	default:
		return Stamp{}, false
	}
	millis, n := binary.Uvarint(b)
	position, m := binary.Uvarint(b[max(n, 0):])
	if n <= 0 || m <= 0 {
		return Stamp{}, false
	}
	return Stamp{int64(millis), position, string(b[n+m:]), id}, true
}

// StampIn decodes the Stamp from the note of a stored message. If the note lacks the position or the time, StampIn uses
// lsn or millis instead. Both may be missing, because a copy of a retained message may have no stamp at all.
func StampIn(note []byte, lsn uint64, millis int64) Stamp {
	s, _ := ParseStamp(note)
	return Stamp{cmp.Or(s.Millis, millis), cmp.Or(s.Position, lsn), s.Publisher, s.ID}
}

// MarkImported returns a copy of a retained message that another broker has accepted. The mark is an empty Stamp, which
// StampIn treats like none.
func MarkImported(m *packet.Publish) *packet.Publish { return Stamp{}.On(m) }

// IsImported reports whether m has the mark of MarkImported.
func IsImported(m *packet.Publish) bool {
	s, ok := ParseStamp(m.Note())
	return ok && s == Stamp{}
}

// Pinned writes lsn into the stamp of a copy of m, so that the message keeps its position when it moves to another
// store. It returns m itself if m has no stamp, or if the stamp already has a position.
func Pinned(m *packet.Publish, lsn uint64) *packet.Publish {
	s, ok := ParseStamp(m.Note())
	if !ok || s.Position != 0 {
		return m
	}
	s.Position = lsn
	return s.On(m)
}

// ForwardReader reads the queue of a forward within the process. One goroutine may fetch while another acknowledges.
type ForwardReader interface {
	// Fetch waits for the next messages and returns them in order. It starts with the messages that the previous reader
	// did not acknowledge. After an error, the reader cannot be used again.
	Fetch(ctx context.Context) ([]Fetched, error)
	// Hurry makes Fetch return the messages that the store lets wait. It returns how many messages Fetch will have
	// returned in all when it has caught up, unless the queue drops some.
	Hurry() (total uint64)
	// Ack removes messages from the queue by their Fetched.ID. A crash soon afterwards can bring them back.
	Ack(ids ...uint16) error
	// Peek returns the message at index among the messages not yet fetched, or the last message for Newest. The result
	// has no ID, and the message stays in the queue for Fetch.
	Peek(index int) (_ Fetched, ok bool)
	// Close gives the session back, and waits until the acknowledgements are stored. No other call may be in progress.
	Close()
}

// Fetched is a message from a ForwardReader.
type Fetched struct {
	Msg    *packet.Publish // it is shared with the store and with other sessions
	Stamp  Stamp           // zero if the store does not have the message
	LSN    uint64          // for Committer
	Expiry uint32          // the rest of its expiry interval
	ID     uint16
	Retain bool
}

// Replacement is the payload of a message that takes the place of the fetched message with the given LSN.
type Replacement struct {
	LSN     uint64
	Payload []byte
}

// Committer is implemented by an Engine whose Session.Next may return messages that are not durable yet.
type Committer interface {
	// AwaitCommit completes when the messages up to lsn are durable, which takes up to a second.
	AwaitCommit(lsn uint64, c Completer) (done bool)
	// CommitPresence completes when the "online" messages that were published as Inbound.Unawaited are durable.
	CommitPresence(c Completer) (done bool)
	// SavePostponed waits until all changes so far are committed, unless the disk has no room for them.
	SavePostponed()
}

// Peeker is implemented by an Engine that can show the head of a queue.
type Peeker interface {
	// Oldest returns the first message that the engine has for a session, or nil. It may read from the disk.
	Oldest(clientID string) *packet.Publish
}

// Previewer is implemented by a Session that can show the messages that Next has not returned yet.
type Previewer interface {
	// Preview returns the queued message at index, or the last message if index is Newest. It returns nil if there is
	// no such message. It may read from the disk, and may take longer for a larger index.
	Preview(index int) (_ *packet.Publish, lsn uint64)
}

// Newest is a special index that makes Previewer.Preview return the last message of the queue.
const Newest = -1

// HistoryID is the client identifier of the forward that fills the history of a single broker.
const HistoryID = ForwardPrefix + "history"

// HistoryOf returns the client identifier of the forward that fills the history of a cluster node. Each node has its
// own history.
func HistoryOf(node string) string { return HistoryID + "@" + node }

// IsHistoryOfNode reports whether clientID names the forward that fills the history of a cluster node.
func IsHistoryOfNode(clientID string) bool { return strings.HasPrefix(clientID, HistoryID+"@") }

// LeafID is the client identifier of the forward through which a leaf broker sends its messages upstream. On a broker
// that is not a leaf, a client may use this identifier.
const LeafID = "$leaf"

// UpgradeLeaf marks s as a forward if it is the session of a leaf. Formats before 5 stored no such mark, so the session
// is recognized by its contents.
func (s *StoredSession) UpgradeLeaf() {
	if s.ClientID != LeafID {
		return
	}
	hasLeafListener := s.Connection.Listener == "" || s.Connection.Listener == "leaf"
	hasLeafSettings := s.Expiry == math.MaxUint32 && s.User == "" && s.Will == nil
	if !hasLeafListener || !hasLeafSettings {
		return
	}
	isClientSub := func(x Sub) bool { return x.Options != 2|ForwardOptions || x.ID != 0 }
	if !slices.ContainsFunc(s.Subs, isClientSub) && len(s.Subs)+s.Messages() > 0 {
		s.Connection = ForwardConnection(math.MaxInt64)
	}
}

// ForwardListener is the placeholder that a forward's Connection holds instead of a listener URL.
const ForwardListener = "forward"

// ForwardConnection returns the Connection of a forward.
func ForwardConnection(maxQueued int64) Connection {
	return Connection{Listener: ForwardListener, Version: packet.V5, MaxQueued: maxQueued}
}

// Messages counts the messages that are queued or in flight. It calls the engine.
func (s *StoredSession) Messages() int {
	queued, _ := s.Session.Queued()
	return queued + len(s.Out)
}
