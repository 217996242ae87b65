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
// apply to those addresses, too.
func Dialer(dial DialFunc) DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		host, port, err := net.SplitHostPort(address)
		family, isTCP := strings.CutPrefix(network, "tcp")
		if err != nil || !isTCP || !isLocal(host) {
			return dial(ctx, network, address)
		}
		ips, err := LookupNetIP(ctx, net.DefaultResolver, "ip"+family, host)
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
	askSystem := func(ctx context.Context) ([]netip.Addr, error) { return system.LookupNetIP(ctx, network, host) }
	if !isLocal(host) || network == "ip6" { // the query asks only for an IPv4 address
		return askSystem(ctx)
	}
	return lookupLocal(ctx, askSystem, func() *lookup { return multicast.start(host) })
}

// LookupHost is like net.DefaultResolver.LookupHost, but also finds hosts by mDNS.
func LookupHost(ctx context.Context, host string) (addresses []string, err error) {
	if !isLocal(host) {
		return net.DefaultResolver.LookupHost(ctx, host)
	}
	ips, err := LookupNetIP(ctx, net.DefaultResolver, "ip", host)
	for _, ip := range ips {
		addresses = append(addresses, ip.Unmap().String())
	}
	return addresses, err
}

// isLocal reports whether host is a plain NAME.local. Longer names, such as those of Kubernetes, belong to DNS.
func isLocal(host string) bool {
	name, domain, _ := strings.Cut(strings.TrimSuffix(host, "."), ".")
	return name != "" && strings.EqualFold(domain, "local")
}

// lookup is a search for the addresses of a name. Its result may be read once done is closed.
type lookup struct {
	done chan struct{}
	ips  []netip.Addr
	err  error
}

// lookupLocal asks the system, and starts an mDNS query if that fails or takes too long. Any DNS error counts, because
// systemd-resolved answers with a server failure for these names.
func lookupLocal(ctx context.Context, askSystem func(context.Context) ([]netip.Addr, error), query func() *lookup) ([]netip.Addr, error) {
	searching, stop := context.WithCancel(ctx)
	defer stop()
	system := &lookup{done: make(chan struct{})}
	var notFound *net.DNSError
	go func() {
		defer close(system.done)
		system.ips, system.err = askSystem(searching)
		if !errors.As(system.err, &notFound) {
			stop()
		}
	}()
	select {
	case <-system.done:
	case <-time.After(patience):
	}
	if searching.Err() != nil {
		<-system.done
		return system.ips, system.err
	}
	cause := ErrNoAnswer
	mdns := query()
	select {
	case <-searching.Done():
	case <-mdns.done:
		if mdns.err == nil {
			return mdns.ips, nil
		}
		cause = mdns.err
	}
	<-system.done
	if notFound == nil {
		return system.ips, system.err
	}
	both := *notFound // the resolver shares its error between callers
	both.Server = ""
	both.Err += ", and " + cause.Error()
	both.UnwrapErr = errors.Join(ErrNoAnswer, ctx.Err())
	return nil, &both
}
