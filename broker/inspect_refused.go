package broker

import (
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// RefusedSubscription is a topic filter that the broker has refused in a SUBSCRIBE.
type RefusedSubscription struct {
	ClientID string
	Filter   string // at most 256 bytes
	Code     packet.Reason
	Rule     string // the access rule that forbids it; empty for other reasons
	At       time.Time
}

// maxRefused is how many refused subscriptions are remembered.
const maxRefused = 1024

// refusedSubscriptions remembers the last ones.
type refusedSubscriptions struct{ recent[RefusedSubscription] }

func (r *refusedSubscriptions) add(x RefusedSubscription) {
	x.Filter = truncateText(x.Filter)
	r.put(x, maxRefused)
}

// RefusedSubscriptions returns the last refused subscriptions of a client, the latest first. The broker remembers 1024
// of all clients together.
func (b *Broker) RefusedSubscriptions(clientID string) (all []RefusedSubscription) {
	return b.refusedSubscriptions.latest(func(x RefusedSubscription) bool { return x.ClientID == clientID })
}
