package ownclient

import (
	"slices"
	"sync"
	"sync/atomic"
)

// claimsPerProbe is how many identifiers of one probe are remembered. A run uses fewer.
const claimsPerProbe = 16

// Claims holds the client identifiers that the configuration gives to probes of this process. Such an identifier may
// have any form, so a probe claims it before it connects. The zero value is ready to use.
type Claims struct {
	all atomic.Pointer[map[string]bool] // replaced as a whole, so that readers need no lock

	mu      sync.Mutex          // guards byProbe
	byProbe map[string][]string // the oldest first
}

// Add records that a probe uses a client identifier.
func (c *Claims) Add(probe, clientID string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	ids := c.byProbe[probe]
	if slices.Contains(ids, clientID) {
		return
	}
	if c.byProbe == nil {
		c.byProbe = map[string][]string{}
	}
	kept := ids[max(0, len(ids)+1-claimsPerProbe):]
	c.byProbe[probe] = append(kept, clientID)
	all := map[string]bool{}
	for _, ids := range c.byProbe {
		for _, id := range ids {
			all[id] = true
		}
	}
	c.all.Store(&all)
}

// IsOwn reports whether a probe has claimed clientID, or whether Is recognizes it. It takes no lock.
func (c *Claims) IsOwn(clientID string) bool {
	all := c.all.Load()
	return Is(clientID) || (all != nil && (*all)[clientID])
}
