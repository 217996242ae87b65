package held

// A retained message is the state of its topic, and a client that gets two states out of order ends with the wrong one.
// So a state with QoS 0 is parked until the client's backlog has gone. Other messages with QoS 0 pass it, unless they
// would overtake a message of their own topic.

import "github.com/myelin-mqtt/myelin/packet"

// parked describes the direct messages from the first parked state on. The zero value has none.
type parked struct {
	states    int
	topics    map[string]bool
	hasBypass bool // see Direct.Bypass; nothing may pass such a message
}

func (p *parked) add(m *packet.Publish, parks, bypass bool) {
	if parks {
		p.states++
	}
	if p.states == 0 {
		return
	}
	if p.topics == nil {
		p.topics = map[string]bool{}
	}
	p.topics[string(m.Topic())] = true
	p.hasBypass = p.hasBypass || bypass
}

// remove forgets the topics only with the last state. Until then, a message of such a topic merely waits longer.
func (p *parked) remove(parks bool) {
	if !parks {
		return
	}
	p.states--
	if p.states == 0 {
		*p = parked{}
	}
}

// MustPark reports whether a state with QoS 0 would overtake messages that have to wait for acknowledgements. room is
// the free space in the client's window, and hasStored says whether the store has older messages.
func MustPark(s Session, room int, hasStored bool) bool {
	return s.HasQueued() || (hasStored && s.StoreQueued() > room)
}

// MayPass reports whether a message with QoS 0 and without RETAIN may be sent before the messages in the Queue.
func (q *Queue[O]) MayPass(m *packet.Publish) bool {
	if q.parked.states == 0 || q.parked.hasBypass || q.forRetained {
		return false
	}
	return q.direct[0].Parks && !q.parked.topics[string(m.Topic())]
}
