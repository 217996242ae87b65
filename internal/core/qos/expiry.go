package qos

import (
	"math"
	"time"
)

// shortestExpiry is the shortest interval that is safe to use, in seconds. A server whose clock counts whole seconds
// drops a message with the interval 1 at its next tick, even on the way to a connected subscriber.
const shortestExpiry = 2

// ExpiryWithin returns the Message Expiry Interval for a message that must not be delivered after the time d. MQTT
// counts whole seconds, and a server may keep the message for up to a second longer. So the result is a second less
// than d, rounded down, but at least 2. A tenth of a second is overlooked, so that a timeout of 5 s that has just
// started gives 4.
func ExpiryWithin(d time.Duration) uint32 {
	return uint32(min(max(d.Seconds()-0.9, shortestExpiry), math.MaxUint32))
}
