package store

import (
	"cmp"

	"github.com/myelin-mqtt/myelin/packet"
)

// Outbound is a message in flight to a client. The store has recorded the message's packet identifier, so Session.Next
// does not return the message again.
type Outbound struct {
	LSN uint64
	ID  uint16
	// Rank is the message's place in the order of sending, counted from 1. It is set only if messages were sent out of
	// queue order. Messages with rank 0 were sent after all ranked messages, in queue order.
	Rank       uint16
	PubrecSeen bool // the client has answered with PUBREC
	// Delivery is the message. It is empty if PubrecSeen is set.
	Delivery Delivery
}

// Reloader is a Session that keeps its messages on a disk until they are acknowledged.
type Reloader interface {
	// Reload reads messages again that Next has returned. It calls done with the messages by LSN, from any goroutine.
	// A damaged message is left out. After an error, a later call may succeed.
	//
	// If the read has to wait for memory, Reload returns false. It then calls retry, and not done, when the caller
	// should try again.
	Reload(lsns []uint64, done func(map[uint64]*packet.Publish, error), retry func()) (started bool)
}

// BySending compares messages by the order in which they were sent. They must be resent in the same order
// [MQTT-4.6.0-1].
func BySending(a, b Outbound) int {
	return cmp.Or(cmp.Compare(a.Rank-1, b.Rank-1), cmp.Compare(a.LSN, b.LSN)) // 0 wraps around to the end
}
