package transport

import (
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/quota"
)

// The reasons for rejecting a connection before it has sent anything.
var (
	// ErrDenied rejects an address because of Access.Deny or Access.Allow.
	ErrDenied = newError(cause.AddressDenied, "address is not allowed")
	// ErrTooManyOfAddress rejects a connection above MaxConnsPerAddr or MaxConnectingPerAddr.
	ErrTooManyOfAddress = newError(cause.ConnectionLimit, "too many connections from this address")
	// ErrTooFast rejects a connection above Rate or RatePerAddr.
	ErrTooFast = newError(cause.ConnectionLimit, "connections come too fast")
)

// addressFilter enforces the Access of a listener. IPv6 addresses are counted by their first 64 bits, because a single
// host usually has such a network.
type addressFilter struct {
	o atomic.Pointer[Access]

	mu    sync.Mutex // guards the fields below
	rate  quota.Bucket
	addrs map[netip.Addr]*origin
	swept int64
}

// admission is the result of the filter for a connection.
type admission uint8

const (
	unchecked admission = iota // the address is unknown or does not exist
	allowed                    // the address may connect
	counted                    // the address may connect, and the connection is counted until admitted and leave are called
)

// origin holds the connection counts and the rate limiter of one client address.
type origin struct {
	conns, connecting int
	rate              quota.Bucket
}

// maxOrigins limits the number of addresses that are tracked. Addresses whose open connections must be counted may
// exceed it.
const maxOrigins = 1 << 16

// source returns the key under which an address is counted: the whole IPv4 address, or the IPv6 /64 network.
func source(a netip.Addr) netip.Addr {
	a = a.Unmap().WithZone("")
	if a.Is4() {
		return a
	}
	p, err := a.Prefix(64)
	if err != nil {
		return a
	}
	return p.Addr()
}

// allows reports whether the address may connect.
func (o *Access) allows(a netip.Addr) bool {
	return !contains(o.Deny, a) && (len(o.Allow) == 0 || contains(o.Allow, a))
}

// proxied reports whether connections from the address start with a PROXY header.
func (o *Access) proxied(a netip.Addr) bool { return contains(o.Proxies, a) }

// isHTTPProxy reports whether the address belongs to a proxy that is trusted to append to X-Forwarded-For. A proxy that
// sends a PROXY header does not qualify, because it passes the client's own X-Forwarded-For through unchanged.
func (o *Access) isHTTPProxy(a netip.Addr) bool { return contains(o.HTTPProxies, a) && !o.proxied(a) }

func contains(ps []netip.Prefix, a netip.Addr) bool {
	a = a.Unmap().WithZone("")
	return slices.ContainsFunc(ps, func(p netip.Prefix) bool { return p.Contains(a) })
}

// enter decides whether a connection from an address may be accepted, and counts it.
func (g *addressFilter) enter(a netip.Addr, now int64) (admission, error) {
	o := g.o.Load()
	if !o.allows(a) {
		return unchecked, ErrDenied
	}
	conns := o.MaxConnsPerAddr > 0 || o.MaxConnectingPerAddr > 0
	if !conns && o.RatePerAddr <= 0 {
		return allowed, nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	key := source(a)
	x := g.addrs[key]
	if x == nil {
		g.sweep(now)
		if len(g.addrs) >= maxOrigins && !conns {
			return allowed, nil // skip the rate limit for this address; the listener's rate limit still applies
		}
		x = &origin{}
		if g.addrs == nil {
			g.addrs = map[netip.Addr]*origin{}
		}
		g.addrs[key] = x
	}
	switch {
	case o.MaxConnsPerAddr > 0 && x.conns >= o.MaxConnsPerAddr, o.MaxConnectingPerAddr > 0 && x.connecting >= o.MaxConnectingPerAddr:
		return unchecked, ErrTooManyOfAddress
	case !x.rate.Take(quota.Per(o.RatePerAddr), now):
		return unchecked, ErrTooFast
	}
	x.conns++
	x.connecting++
	return counted, nil
}

// admitted records that a connection from address a is no longer waiting for admission. It must be called for each
// connection that enter has counted, either on admission or when the connection ends without being admitted.
func (g *addressFilter) admitted(a netip.Addr) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if x := g.addrs[source(a)]; x != nil {
		x.connecting--
	}
}

// crowded reports whether the connections of an address that are not admitted use more than half of their limits.
func (g *addressFilter) crowded(a netip.Addr) bool {
	o := g.o.Load()
	g.mu.Lock()
	defer g.mu.Unlock()
	x := g.addrs[source(a)]
	switch {
	case x == nil:
		return false
	case o.MaxConnectingPerAddr > 0 && 2*x.connecting > o.MaxConnectingPerAddr:
		return true
	}
	return o.MaxConnsPerAddr > 0 && x.conns+x.connecting > o.MaxConnsPerAddr
}

// leave must be called when a counted connection is closed.
func (g *addressFilter) leave(a netip.Addr) {
	g.mu.Lock()
	defer g.mu.Unlock()
	key := source(a)
	if x := g.addrs[key]; x != nil {
		x.conns--
		if x.conns <= 0 && g.o.Load().RatePerAddr <= 0 {
			delete(g.addrs, key)
		}
	}
}

// sweep occasionally forgets addresses without connections and recent attempts.
func (g *addressFilter) sweep(now int64) {
	if since := time.Duration(now - g.swept); since < time.Second || (len(g.addrs) < maxOrigins && since < time.Minute) {
		return
	}
	g.swept = now
	maps.DeleteFunc(g.addrs, func(_ netip.Addr, x *origin) bool { return x.conns <= 0 && x.rate.Full(now) })
}

// exceedsRate counts a new connection, and reports whether it exceeds the listener's rate limit.
func (g *addressFilter) exceedsRate(now int64) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return !g.rate.Take(quota.Per(g.o.Load().Rate), now)
}
