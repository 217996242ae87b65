// Package resolve finds the addresses of the hosts that Myelin connects to. Without cgo, Go's resolver cannot ask Avahi
// for a name such as hub.local. If the system finds nothing for such a name, this package sends a multicast DNS (mDNS)
// query and asks Avahi itself; see multicast.go. All other names go only to the system's resolver.
//
// Connect with Dialer or Transport. Code that chooses among the addresses itself uses LookupNetIP or LookupHost.
package resolve

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"time"
)

// patience is how long the system's resolver has a name to itself. A router that has lost its internet connection may
// not answer at all, and the local network must still work then.
const patience = 4 * time.Second

// ErrNoAnswer is wrapped by the *net.DNSError for a name that mDNS did not find either.
var ErrNoAnswer = errors.New("no answer to multicast DNS (mDNS)")

// DialFunc is the type of net.Dialer.DialContext.
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// Dialer returns a function that also finds hosts by mDNS. Every connection is still made by dial, so its restrictions
// apply to those addresses, too. Calls of that function share their queries, so use one for all connections to a host.
func Dialer(dial DialFunc) DialFunc {
	shared := &sharedQueries{query: queryNetwork}
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		host, port, err := net.SplitHostPort(address)
		family, isTCP := strings.CutPrefix(network, "tcp")
		if err != nil || !isTCP || !IsLocal(host) {
			return dial(ctx, network, address)
		}
		ips, err := lookupNetIP(ctx, net.DefaultResolver, shared.ask, "ip"+family, host)
		if err != nil {
			return nil, &net.OpError{Op: "dial", Net: network, Err: err}
		}
		if len(ips) == 1 { // only the system returns several, and dial is better at choosing among those
			address = net.JoinHostPort(ips[0].Unmap().String(), port)
		}
		return dial(ctx, network, address)
	}
}

// Transport returns a copy of http.DefaultTransport that connects with Dialer.
func Transport() *http.Transport {
	t := http.DefaultTransport.(*http.Transport).Clone()
	t.DialContext = Dialer(t.DialContext)
	return t
}

// LookupNetIP is like system.LookupNetIP, but also finds hosts by mDNS.
func LookupNetIP(ctx context.Context, system *net.Resolver, network, host string) ([]netip.Addr, error) {
	return lookupNetIP(ctx, system, queryNetwork, network, host)
}

func lookupNetIP(ctx context.Context, system *net.Resolver, query queryFunc, network, host string) ([]netip.Addr, error) {
	askSystem := func(ctx context.Context) ([]netip.Addr, error) { return system.LookupNetIP(ctx, network, host) }
	if !IsLocal(host) || network == "ip6" { // the query asks only for an IPv4 address
		return askSystem(ctx)
	}
	return lookupLocal(ctx, askSystem, query, host)
}

// LookupHost is like net.DefaultResolver.LookupHost, but also finds hosts by mDNS.
func LookupHost(ctx context.Context, host string) (addresses []string, err error) {
	if !IsLocal(host) {
		return net.DefaultResolver.LookupHost(ctx, host)
	}
	ips, err := LookupNetIP(ctx, net.DefaultResolver, "ip", host)
	for _, ip := range ips {
		addresses = append(addresses, ip.Unmap().String())
	}
	return addresses, err
}

// IsLocal reports whether host is a plain NAME.local. Longer names, such as those of Kubernetes, belong to DNS.
func IsLocal(host string) bool {
	name, domain, _ := strings.Cut(strings.TrimSuffix(host, "."), ".")
	return name != "" && strings.EqualFold(domain, "local")
}

// lookupLocal asks the system, and starts an mDNS query if that fails or takes too long. Any DNS error counts, because
// systemd-resolved answers with a server failure for these names.
func lookupLocal(ctx context.Context, askSystem func(context.Context) ([]netip.Addr, error), query queryFunc, host string,
) (ips []netip.Addr, err error) {
	searching, stop := context.WithCancel(ctx)
	defer stop()
	answered := make(chan struct{}) // the goroutine has set ips, err and notFound
	var notFound *net.DNSError
	go func() {
		defer close(answered)
		ips, err = askSystem(searching)
		if !errors.As(err, &notFound) {
			stop()
		}
	}()
	select {
	case <-answered:
	case <-time.After(patience):
	}
	if searching.Err() != nil {
		<-answered
		return ips, err
	}
	ip, cause := query(searching, strings.ToLower(strings.TrimSuffix(host, ".")))
	if cause == nil {
		stop()
	}
	<-answered
	if cause == nil {
		return []netip.Addr{ip}, nil
	}
	if notFound == nil {
		return ips, err
	}
	both := *notFound // the resolver shares its error between callers
	both.Server = ""
	both.Err += ", and " + cause.Error()
	both.UnwrapErr = errors.Join(ErrNoAnswer, ctx.Err())
	return nil, &both
}
