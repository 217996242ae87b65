package broker

import (
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/topic"
)

// UnacknowledgedMessage is a message that was sent to a client, which has not acknowledged it.
type UnacknowledgedMessage struct {
	Topic     string
	Published time.Time // when the broker got it
}

// UnacknowledgedMessages calls f for the messages that a client has not acknowledged, in the order of sending, until f
// returns false. f must not call the broker.
func (b *Broker) UnacknowledgedMessages(clientID string, f func(UnacknowledgedMessage) bool) error {
	s := b.registry.lookup(clientID)
	if s == nil {
		return ErrNoSession
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.liveState == nil {
		return nil
	}
	s.out.Send.Unacked(func(id uint16, x *qos.Slot) bool {
		name, at := x.Summary()
		return name == "" || id != 0 && f(UnacknowledgedMessage{name, b.wallSecond(at)})
	})
	return nil
}

// SharedMembers returns the client identifiers of the members of a shared subscription, in their order. The filter
// begins with $share.
func (b *Broker) SharedMembers(filter string) (members []string) {
	f, err := topic.ParseFilter(filter)
	if err != nil || f.Share == "" {
		return nil
	}
	members = b.directory.members(filter, f)
	slices.Sort(members)
	return members
}
