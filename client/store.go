package client

import (
	"cmp"
	"slices"
)

// Store keeps a session across program restarts: published QoS 1 and 2 messages until they are acknowledged, and the
// packet identifiers of received QoS 2 messages until they are released. OpenFile returns a file-based Store.
//
// A client never calls the methods of a Store concurrently.
type Store interface {
	// Load returns the stored session. It is called once, before Commit. The caller may change the result.
	Load() (State, error)
	// Commit stores the records in order and returns when they are durable. The client sends packets that depend on the
	// records only after that. Commit must not keep the slice or the data in it. After an error the client closes.
	Commit([]Record) error
	// Close releases the Store's resources. The client does not call it.
	Close() error
}

// State is a stored session.
type State struct {
	// ClientID is the client ID of the session, or empty if it has none yet.
	ClientID string
	// Next is greater than the Seq of every message stored so far.
	Next uint64
	// Out contains the unacknowledged published messages, sorted by Seq.
	Out []Kept
	// In contains the packet identifiers of received QoS 2 messages that were not released, sorted.
	In []uint16
}

// Kept is a published message that was not acknowledged.
type Kept struct {
	// Seq is the sequence number of the message.
	Seq uint64
	// ID is the packet identifier, or 0 if the message was never sent.
	ID uint16
	// Released reports that the PUBREC was received. Packet is then nil.
	Released bool
	// Packet is the encoded PUBLISH in MQTT 5.0 format. At is the Unix time in seconds at which it was published.
	Packet []byte
	At     uint32
}

// RecordKind is the kind of a Record.
type RecordKind uint8

// Kinds of records, with the fields that they use.
const (
	// RecordMessage adds a published message: Seq, Packet and At.
	RecordMessage RecordKind = iota + 1
	// RecordSent assigns the packet identifier ID to the message Seq.
	RecordSent
	// RecordReleased records that the PUBREC for the message Seq was received.
	RecordReleased
	// RecordDone removes the message Seq, which is acknowledged or was dropped.
	RecordDone
	// RecordReceived adds ID, the identifier of a received QoS 2 message that a handler has processed.
	RecordReceived
	// RecordForgotten removes ID after its PUBREL.
	RecordForgotten
	// RecordSession starts a new session with the client ID ClientID. Messages lose their packet identifiers, and
	// received identifiers are removed.
	RecordSession
)

// Record is a change to a State.
type Record struct {
	Kind     RecordKind
	ID       uint16
	At       uint32
	Seq      uint64
	Packet   []byte
	ClientID string
}

// Apply updates the state with the record r. It is meant for Store implementations that hold their State in memory. The
// slices in r are retained, not copied. Records about unknown messages are ignored.
func (s *State) Apply(r Record) {
	at, found := slices.BinarySearchFunc(s.Out, r.Seq, func(k Kept, seq uint64) int { return cmp.Compare(k.Seq, seq) })
	switch r.Kind {
	case RecordMessage:
		if !found {
			s.Out = slices.Insert(s.Out, at, Kept{Seq: r.Seq, Packet: r.Packet, At: r.At})
			s.Next = max(s.Next, r.Seq+1)
		}
	case RecordSent:
		if found {
			s.Out[at].ID = r.ID
		}
	case RecordReleased:
		if found {
			s.Out[at].Released = true
			s.Out[at].Packet = nil
		}
	case RecordDone:
		if found {
			s.Out = deleteAt(s.Out, at)
		}
	case RecordReceived:
		s.In = insertID(s.In, r.ID)
	case RecordForgotten:
		s.In = deleteID(s.In, r.ID)
	case RecordSession:
		s.ClientID = r.ClientID
		s.In = nil
		s.Out = slices.DeleteFunc(s.Out, func(k Kept) bool { return k.Released })
		for i := range s.Out {
			s.Out[i].ID = 0
		}
	}
}

// deleteAt removes element i from s. It shifts either the elements before i or those after i, whichever are fewer. That
// makes the usual case cheap: removing an acknowledged message near the front.
func deleteAt[T any](s []T, i int) []T {
	if i >= len(s)/2 {
		return slices.Delete(s, i, i+1)
	}
	copy(s[1:], s[:i])
	var none T
	s[0] = none // allow its memory to be freed
	return s[1:]
}

// insertID adds id to the sorted slice ids.
func insertID(ids []uint16, id uint16) []uint16 {
	at, found := slices.BinarySearch(ids, id)
	if found {
		return ids
	}
	return slices.Insert(ids, at, id)
}

// deleteID removes id from the sorted slice ids.
func deleteID(ids []uint16, id uint16) []uint16 {
	at, found := slices.BinarySearch(ids, id)
	if !found {
		return ids
	}
	return deleteAt(ids, at)
}
