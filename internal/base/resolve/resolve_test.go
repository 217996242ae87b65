package resolve

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

var (
	byDNS  = netip.MustParseAddr("192.0.2.1")
	byMDNS = netip.MustParseAddr("192.0.2.2")
)

func TestOnlyPlainNamesAreLocal(t *testing.T) {
	for host, want := range map[string]bool{
		"hub.local": true, "Hub.LOCAL.": true,
		"x.svc.cluster.local": false, "a.b.local": false, "local": false, ".local": false, "hub.local.example": false, "hub": false,
	} {
		if got := isLocal(host); got != want {
			t.Errorf("%q: got %v, want %v", host, got, want)
		}
	}
}

func TestSystemComesFirst(t *testing.T) {
	unknown := &net.DNSError{Name: "hub.local", Err: "no such host", Server: "192.0.2.53:53", IsNotFound: true}
	broken := &net.DNSError{Name: "hub.local", Err: "server misbehaving"}
	otherFamily := &net.AddrError{Err: "no suitable address"}
	const noAnswer = "lookup hub.local: no such host, and no answer to multicast DNS (mDNS)"
	for name, c := range map[string]struct {
		delay    time.Duration // of the system
		err      error         // of the system
		responds bool          // to mDNS
		limit    time.Duration
		want     string
	}{
		"known":             {time.Second, nil, true, time.Minute, "[192.0.2.1] <nil> after 1s and 0 queries"},
		"unknown":           {0, unknown, true, time.Minute, "[192.0.2.2] <nil> after 0s and 1 queries"},
		"server failure":    {0, broken, true, time.Minute, "[192.0.2.2] <nil> after 0s and 1 queries"},
		"silent router":     {time.Hour, broken, true, time.Minute, "[192.0.2.2] <nil> after 4s and 1 queries"},
		"slow server":       {5 * time.Second, nil, false, time.Minute, "[192.0.2.1] <nil> after 5s and 1 queries"},
		"slower server":     {9 * time.Second, nil, false, time.Minute, "[192.0.2.1] <nil> after 9s and 1 queries"},
		"other family":      {0, otherFamily, true, time.Minute, "[] no suitable address after 0s and 0 queries"},
		"nobody answers":    {0, unknown, false, time.Minute, "[] " + noAnswer + " after 2.5s and 1 queries"},
		"caller gives up":   {0, unknown, false, time.Second, "[] " + noAnswer + " after 1s and 1 queries"},
		"gives up too soon": {time.Hour, nil, true, time.Second, "[] lookup hub.local: stopped after 1s and 0 queries"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				system := func(ctx context.Context) ([]netip.Addr, error) {
					select {
					case <-ctx.Done():
						return nil, &net.DNSError{Name: "hub.local", Err: "stopped"}
					case <-time.After(c.delay):
					}
					if c.err != nil {
						return nil, c.err
					}
					return []netip.Addr{byDNS}, nil
				}
				shared, queries := responder(c.responds)
				ctx, cancel := context.WithTimeout(t.Context(), c.limit)
				defer cancel()
				begin := time.Now()
				ips, err := lookupLocal(ctx, system, func() *lookup { return shared.start("hub.local") })
				took := time.Since(begin)
				time.Sleep(queryTimeout)
				if got := fmt.Sprintf("%v %v after %v and %d queries", ips, err, took, queries.Load()); got != c.want {
					t.Errorf("got %s, want %s", got, c.want)
				}
			})
		})
	}
}

// responder stands in for the network, and counts its queries.
func responder(responds bool) (*sharedQueries, *atomic.Int32) {
	queries := new(atomic.Int32)
	return &sharedQueries{query: func(string) (netip.Addr, error) {
		queries.Add(1)
		if responds {
			return byMDNS, nil
		}
		time.Sleep(queryTimeout)
		return netip.Addr{}, ErrNoAnswer
	}}, queries
}

func TestCallersShareAQuery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shared, queries := responder(true)
		for _, host := range []string{"hub.local", "HUB.local.", "hub.local"} {
			<-shared.start(host).done
		}
		time.Sleep(keepResult + time.Second)
		<-shared.start("hub.local").done
		if n := queries.Load(); n != 2 {
			t.Errorf("got %d queries, want one at first, and one after its result has expired", n)
		}
	})
}

func TestDialerPassesOtherAddressesOn(t *testing.T) {
	dial := Dialer(func(_ context.Context, _, address string) (net.Conn, error) { return nil, errors.New(address) })
	for address, network := range map[string]string{"x.svc.cluster.local:80": "tcp", "[::1]:80": "tcp6", "hub.local:80": "unix"} {
		if _, err := dial(t.Context(), network, address); err.Error() != address {
			t.Errorf("got %v, want %s", err, address)
		}
	}
}
