package store

import (
	"sync"
	"weak"

	"github.com/myelin-mqtt/myelin/packet"
)

// smallestShared is the size of the smallest packet that is worth an entry in Copies.
const smallestShared = 4 << 10

// Copies finds the large messages that a store has read from its disk and that are still in use, so that all sessions
// share one copy of each. It keeps no message alive. The zero value is ready for concurrent use.
type Copies struct {
	mu       sync.Mutex
	byNumber map[uint64]weak.Pointer[packet.Publish]
	pruneAt  int // the size of byNumber at which its dead entries are removed
}

// Get returns the message with the given number, or nil. size is the size of the message.
func (c *Copies) Get(number uint64, size int64) *packet.Publish {
	if size < smallestShared {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.byNumber[number].Value()
}

// Share returns the copy to use for a message that has just been read. That copy must not be modified.
func (c *Copies) Share(number uint64, m *packet.Publish) *packet.Publish {
	if m == nil || len(m.Bytes()) < smallestShared {
		return m
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if earlier := c.byNumber[number].Value(); earlier != nil {
		return earlier
	}
	if len(c.byNumber) >= c.pruneAt {
		c.prune()
	}
	c.byNumber[number] = weak.Make(m)
	return m
}

func (c *Copies) prune() {
	alive := map[uint64]weak.Pointer[packet.Publish]{}
	for number, p := range c.byNumber {
		if p.Value() != nil {
			alive[number] = p
		}
	}
	c.byNumber = alive
	c.pruneAt = 2*len(alive) + 64
}
