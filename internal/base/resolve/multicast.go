package resolve

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pion/mdns/v2"
	"golang.org/x/net/ipv4"
)

const (
	queryTimeout = 2500 * time.Millisecond // enough for three packets, one each second
	keepResult   = 2 * time.Second
)

var multicast = sharedQueries{query: func(name string) (netip.Addr, error) { return firstAnswer(name, queryMulticast, avahiSocket.query) }}

// sharedQueries lets all callers who need a name share one query and its result. A storm of logins would otherwise
// flood the network, since every machine receives each query.
type sharedQueries struct {
	query  func(name string) (netip.Addr, error)
	byName sync.Map // of *lookup
}

// start returns the running or recent query for host, or starts one.
func (s *sharedQueries) start(host string) *lookup {
	name := strings.ToLower(strings.TrimSuffix(host, "."))
	l := &lookup{done: make(chan struct{})}
	if other, exists := s.byName.LoadOrStore(name, l); exists {
		return other.(*lookup)
	}
	go func() {
		ip, err := s.query(name)
		l.ips = []netip.Addr{ip}
		l.err = err
		close(l.done)
		time.AfterFunc(keepResult, func() { s.byName.Delete(name) })
	}()
	return l
}

// queryFunc asks for the IPv4 address of a name, until ctx ends.
type queryFunc func(ctx context.Context, name string) (netip.Addr, error)

// firstAnswer runs two queries at once, and stops the other when one finds the name. If both fail, it returns the error
// of own.
func firstAnswer(name string, own, other queryFunc) (netip.Addr, error) {
	ctx, cancel := context.WithTimeout(context.Background(), queryTimeout)
	defer cancel()
	var otherIP netip.Addr
	var otherErr error
	var asking sync.WaitGroup
	asking.Go(func() {
		otherIP, otherErr = other(ctx, name)
		if otherErr == nil {
			cancel()
		}
	})
	ip, err := own(ctx, name)
	if err == nil {
		cancel()
	}
	asking.Wait()
	if err != nil && otherErr == nil {
		return otherIP, nil
	}
	return ip, err
}

// queryMulticast sends a one-shot query (RFC 6762, section 5.1) and returns the first answer. It leaves port 5353 to
// the machine's own responder. Like Debian's C library, it asks only for IPv4.
func queryMulticast(ctx context.Context, name string) (netip.Addr, error) {
	conn, err := openMulticast()
	if err != nil {
		return netip.Addr{}, fmt.Errorf("multicast DNS (mDNS) is unavailable: %w", err)
	}
	defer conn.Close() //nolint:errcheck // the result is known by then
	_, ip, err := conn.QueryAddr(ctx, name)
	if err != nil {
		return netip.Addr{}, ErrNoAnswer
	}
	return ip, nil
}

func openMulticast() (*mdns.Conn, error) {
	interfaces, err := net.Interfaces()
	if err != nil {
		return nil, err
	}
	interfaces = slices.DeleteFunc(interfaces, func(i net.Interface) bool { return i.Flags&net.FlagMulticast == 0 })
	socket, err := net.ListenUDP("udp4", nil)
	if err != nil {
		return nil, err
	}
	conn, err := mdns.NewServer(ipv4.NewPacketConn(socket), nil, mdns.WithInterfaces(interfaces...), mdns.WithIncludeLoopback(true))
	if err != nil {
		_ = socket.Close() // the first error is reported
	}
	return conn, err
}
