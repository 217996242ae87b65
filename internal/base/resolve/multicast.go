package resolve

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/pion/mdns/v2"
	"golang.org/x/net/ipv4"
)

const (
	queryTimeout = 2500 * time.Millisecond // enough for three packets, one each second
	keepResult   = 2 * time.Second
)

// sharedQueries lets all callers who need a name share one query and its result. A storm of logins would otherwise
// flood the network, since every machine receives each query.
type sharedQueries struct {
	query queryFunc

	mu     sync.Mutex
	byName map[string]*lookup // running or recent
}

// lookup is a query for a name. Its result may be read once done is closed.
type lookup struct {
	done    chan struct{}
	ip      netip.Addr
	err     error
	expires time.Time // zero while it runs; guarded by sharedQueries.mu
}

// ask returns the result of the running or recent query for a name, or else runs one. If the caller who runs a query
// gives up, one of those who wait for it runs the next.
func (s *sharedQueries) ask(ctx context.Context, name string) (netip.Addr, error) {
	for ctx.Err() == nil {
		l, isNew := s.join(name)
		if isNew {
			s.run(ctx, name, l)
		}
		select {
		case <-ctx.Done():
		case <-l.done:
			if !errors.Is(l.err, errAbandoned) {
				return l.ip, l.err
			}
		}
	}
	return netip.Addr{}, ErrNoAnswer
}

var errAbandoned = errors.New("the query was abandoned")

// join returns the lookup for a name. If it is new, the caller must run it.
func (s *sharedQueries) join(name string) (_ *lookup, isNew bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.byName, func(_ string, l *lookup) bool { return !l.expires.IsZero() && time.Now().After(l.expires) })
	if l := s.byName[name]; l != nil {
		return l, false
	}
	if s.byName == nil {
		s.byName = map[string]*lookup{}
	}
	s.byName[name] = &lookup{done: make(chan struct{})}
	return s.byName[name], true
}

func (s *sharedQueries) run(ctx context.Context, name string, l *lookup) {
	defer close(l.done)
	l.ip, l.err = s.query(ctx, name)
	s.mu.Lock()
	defer s.mu.Unlock()
	l.expires = time.Now().Add(keepResult)
	if l.err != nil && ctx.Err() != nil {
		l.err = errAbandoned
		delete(s.byName, name)
	}
}

// queryNetwork implements queryFunc. It asks by multicast, and through Avahi.
func queryNetwork(ctx context.Context, name string) (netip.Addr, error) {
	return firstAnswer(ctx, name, queryMulticast, avahiSocket.query)
}

// queryFunc asks for the IPv4 address of a name, until ctx ends.
type queryFunc func(ctx context.Context, name string) (netip.Addr, error)

// firstAnswer runs two queries at once, and stops the other when one finds the name. If both fail, it returns the error
// of own.
func firstAnswer(ctx context.Context, name string, own, other queryFunc) (netip.Addr, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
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
