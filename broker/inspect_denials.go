package broker

import "time"

// Denial is a message, a will or a subscription that the Authorizer has denied.
type Denial struct {
	ClientID string
	Username string
	Action   Action // Publish or Subscribe
	Topic    string // topic name or filter, at most 256 bytes
	At       time.Time
}

// maxDenials is how many denials are remembered.
const maxDenials = 1024

// Denials returns the last denials of a user's clients, the latest first, even if these clients are gone. The broker
// remembers 1024 of all users together.
func (b *Broker) Denials(username string) []Denial {
	return b.denials.latest(func(x Denial) bool { return x.Username == username })
}

// rememberDenial records a denial for Denials.
func (c *conn) rememberDenial(t *worker, action Action, topic string) {
	who := c.sharedClient()
	c.b.denials.put(Denial{who.ID, who.Username, action, truncateText(topic), c.b.wall(t.nowNano)}, maxDenials)
}
