package devices

import (
	"cmp"
	"math"
	"slices"
)

// withGateways returns the devices and their gateways, each once. The devices of one gateway then share its subject.
func withGateways(some []*subject) []*subject {
	all := slices.Clone(some)
	byID := map[string]*subject{}
	for _, x := range some {
		byID[x.id()] = x
	}
	for _, x := range some {
		if x.gateway == nil {
			continue
		}
		id := x.gateway.id()
		if byID[id] == nil {
			byID[id] = x.gateway
			all = append(all, x.gateway)
		}
		x.gateway = byID[id]
	}
	return all
}

// absences returns the periods in which a traced device was offline or the broker may have been down, in order.
func (x *subject) absences() (all []stay) {
	at := x.known
	for _, s := range slices.SortedFunc(slices.Values(x.stays), func(a, b stay) int { return cmp.Compare(a.from, b.from) }) {
		if s.from > at {
			all = append(all, stay{from: at, to: s.from})
		}
		at = max(at, s.to-s.unknown)
	}
	return append(all, stay{from: at, to: math.MaxInt64})
}

// markAbsentGateway makes the device's state unknown while its gateway was away, as the list does.
func (x *subject) markAbsentGateway() {
	if x.gateway != nil && x.gateway.traced {
		x.markUnknown(x.gateway.absences())
	}
}
