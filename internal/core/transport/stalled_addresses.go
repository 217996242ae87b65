package transport

import (
	"net/netip"
	"sync"
)

// maxStalledAddresses limits the memory of stalledAddresses. If there are more, it starts over.
const maxStalledAddresses = 4096

// stalledAddresses holds the addresses whose last TLS handshake has stalled. Their next handshakes wait behind those of
// other addresses, so that healthy clients get a slot even if a flood could fill all of them. It is safe for concurrent
// use.
type stalledAddresses struct {
	mu  sync.Mutex
	set map[netip.Addr]struct{}
}

func (a *stalledAddresses) add(peer netip.Addr) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.set == nil || len(a.set) >= maxStalledAddresses {
		a.set = map[netip.Addr]struct{}{}
	}
	a.set[source(peer)] = struct{}{}
}

func (a *stalledAddresses) remove(peer netip.Addr) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.set, source(peer))
}

func (a *stalledAddresses) has(peer netip.Addr) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	_, found := a.set[source(peer)]
	return found
}
