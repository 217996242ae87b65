package store

import (
	"sync/atomic"

	"github.com/myelin-mqtt/myelin/packet"
)

const (
	// RetainedGrowth is by how many bytes the retained messages may grow while a store is short of room.
	RetainedGrowth = 8 << 20
	// smallRetained is the size up to which a retained message can always replace another one.
	smallRetained = 4 << 10
	// retainedOverhead is what a store needs for a retained message, beside the packet.
	retainedOverhead = 320
)

// Allowance decides which retained messages a store accepts while it is short of room. In its methods, m replaces old,
// which is nil for a new topic.
type Allowance struct{ used atomic.Int64 }

// Covers reports whether m may be retained.
func (a *Allowance) Covers(m, old *packet.Publish) bool {
	growth := retainedCost(m) - retainedCost(old)
	if growth <= 0 || a.used.Load()+growth <= RetainedGrowth {
		return true
	}
	return old != nil && retainedCost(m) <= smallRetained
}

// Charge records that m is retained. A message that shrinks or is removed gives room back.
func (a *Allowance) Charge(m, old *packet.Publish) { a.used.Add(retainedCost(m) - retainedCost(old)) }

// Reset renews the allowance for the next shortage.
func (a *Allowance) Reset() {
	if a.used.Load() != 0 {
		a.used.Store(0)
	}
}

func retainedCost(m *packet.Publish) int64 {
	if m == nil || len(m.Payload()) == 0 {
		return 0
	}
	return int64(len(m.Bytes())) + retainedOverhead
}
