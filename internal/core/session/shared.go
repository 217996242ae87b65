package session

import "github.com/myelin-mqtt/myelin/packet"

// Holder is a session that has an unacknowledged message of a shared subscription. The message belongs to the group.
type Holder struct {
	Ended     bool
	Member    bool // it still has the subscription
	Connected bool
}

// Fate says what happens to an unacknowledged message of a shared subscription.
type Fate uint8

// The fates of a message.
const (
	// Stays means that the message remains in its current session.
	Stays Fate = iota
	// Offered means that the message moves if a connected member has spare room; see Limits.Spare.
	Offered
	// Leaves means that the message moves to any other member, or is dropped if there is none.
	Leaves
)

// Fate decides whether a message stays with h or moves to another member. q is the QoS of its delivery. sent is true if
// the holder's client may already have received it.
func (h Holder) Fate(q packet.QoS, sent bool) Fate {
	switch {
	case sent && q == 2: // [MQTT-4.8.2-5]
		return Stays
	case h.Ended:
		return Leaves
	case h.Connected && (h.Member || sent): // it can still be acknowledged [MQTT-3.10.4-3]
		return Stays
	case h.Member:
		return Offered
	}
	return Leaves
}
