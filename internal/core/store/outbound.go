package store

import "cmp"

// Outbound is a message that was sent and is not completed, and whose packet identifier was recorded. Next does not
// return it again.
type Outbound struct {
	LSN uint64
	ID  uint16
	// Rank is its place in the order of sending, from 1 on, if messages have overtaken others of the queue. Messages
	// with 0 were sent after all that have a rank, in the order of the queue.
	Rank       uint16
	PubrecSeen bool // the client has answered with PUBREC
	// Delivery is the message. It is empty if PubrecSeen is set.
	Delivery Delivery
}

// BySending compares messages by the order in which they were sent, and have to be sent again [MQTT-4.6.0-1].
func BySending(a, b Outbound) int {
	return cmp.Or(cmp.Compare(a.Rank-1, b.Rank-1), cmp.Compare(a.LSN, b.LSN)) // 0 wraps around to the end
}
