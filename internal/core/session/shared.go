package session

import "github.com/myelin-mqtt/myelin/packet"

// Holder is a session that has an unacknowledged message of a shared subscription. The message belongs to the group.
type Holder struct {
	Ended     bool
	Member    bool // it still has the subscription
	Connected bool
}

// Fate is what becomes of such a message.
type Fate uint8

// The fates of a message.
const (
	// Stays leaves the message with its holder.
	Stays Fate = iota
	// Offered moves it if a connected member has room to Spare.
	Offered
	// Leaves moves it to any other member. If there is none, it is dropped.
	Leaves
)

// Fate decides about a message with the QoS of its delivery. sent means that the holder's client may have it.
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
