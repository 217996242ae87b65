package broker

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/myelin-mqtt/myelin/internal/base/resolve"
	"github.com/myelin-mqtt/myelin/internal/core/snapshot"
	"github.com/myelin-mqtt/myelin/internal/core/transport"
)

// listenerSet has the listeners of a broker. It is safe for concurrent use.
type listenerSet struct {
	net     *transport.Server
	log     *slog.Logger
	options func() *Options

	mu      sync.Mutex // guards the fields below
	open    []*transport.Listener
	retired []*snapshot.SharedTraffic // the traffic of closed listeners, so that the totals never fall
}

// listenerState is a Listener that is open.
type listenerState struct {
	Listener
	onlyIPv4  bool        // localhost does not include ::1
	closed    atomic.Bool // it refuses clients, see SetListeners
	connected atomic.Int64
	traffic   snapshot.SharedTraffic
	// former holds the listener's earlier sockets, which a failed SetListeners has closed. Their clients are still
	// connected. listenerSet.mu guards the field.
	former []*transport.Listener
}

func stateOf(ln *transport.Listener) *listenerState { return ln.Data().(*listenerState) }

// ipv6PortTaken reports whether l listens on localhost while another listener in the list uses the same port on ::1.
func ipv6PortTaken(l Listener, all []Listener) bool {
	u, err := url.Parse(l.URL)
	if err != nil || !strings.EqualFold(u.Hostname(), "localhost") || u.Port() == "0" {
		return false
	}
	return slices.ContainsFunc(all, func(o Listener) bool {
		other, err := url.Parse(o.URL)
		return err == nil && other.Host == net.JoinHostPort("::1", u.Port())
	})
}

// listen opens a listener, adds it to the set, and returns its URL.
// With onlyIPv4, localhost means 127.0.0.1 but not ::1.
func (ls *listenerSet) listen(l Listener, onlyIPv4 bool) (string, error) {
	ln, err := ls.openSocket(&listenerState{Listener: l, onlyIPv4: onlyIPv4}, l.Access)
	if err != nil {
		return "", err
	}
	ls.mu.Lock()
	ls.open = append(ls.open, ln)
	ls.mu.Unlock()
	ls.logListening(ln)
	return address(ln), nil
}

func (ls *listenerSet) openSocket(s *listenerState, a Access) (*transport.Listener, error) {
	if o := ls.options(); o.Authenticator == nil && !o.AllowUnauthenticated && s.admitsOtherMachines(a) {
		return nil, fmt.Errorf("listen %s: every machine could connect; set Options.Authenticator or Options.AllowUnauthenticated", s.URL)
	}
	return ls.net.Listen(s.URL, transport.ListenOptions{
		OnlyIPv4: s.onlyIPv4, Access: transport.Access(a), Socket: transport.Socket(s.Socket), Data: s, TLS: s.TLS, Open: s.Open,
	})
}

// admitsOtherMachines reports whether any machine that reaches the listener's address may connect.
func (l *Listener) admitsOtherMachines(a Access) bool {
	onlySome := len(a.Allow) > 0 && !slices.ContainsFunc(a.Allow, func(p netip.Prefix) bool { return p.Bits() == 0 })
	if onlySome || (l.TLS != nil && l.TLS.ClientAuth == tls.RequireAndVerifyClientCert) {
		return false
	}
	if l.Open != nil {
		bound, isTCP := l.Open.Addr().(*net.TCPAddr)
		return isTCP && !bound.IP.IsLoopback()
	}
	u, err := url.Parse(l.URL) // the transport reports an error
	return err == nil && u.Host != "" && u.Scheme != "unix" && !resolve.IsLoopback(u.Hostname())
}

func (ls *listenerSet) logListening(ln *transport.Listener) {
	text := []any{"url", address(ln)}
	if ln.Localhost() {
		text = append(text, "addresses", fmt.Sprint(ln.Addrs()))
	}
	ls.log.Info("listening", text...)
}

// address returns the listener's URL with the port that is in use.
func address(ln *transport.Listener) string {
	u, err := url.Parse(ln.URL())
	if err != nil || u.Scheme == "unix" {
		return ln.URL()
	}
	u.Host = ln.Addr().String()
	if ln.Localhost() {
		u.Host = "localhost:" + u.Port()
	}
	return u.String()
}

// retire closes a listener for good. The next call of RevalidateClients disconnects its clients.
func (ls *listenerSet) retire(ln *transport.Listener) {
	s := stateOf(ln)
	s.closed.Store(true)
	_ = ln.Close() // it refuses clients in any case
	ls.mu.Lock()
	ls.open = slices.DeleteFunc(ls.open, func(x *transport.Listener) bool { return x == ln })
	ls.retired = append(ls.retired, &s.traffic)
	ls.mu.Unlock()
	ls.log.Info("no longer listening", "url", address(ln))
}

// replace sets the list of open listeners.
func (ls *listenerSet) replace(open []*transport.Listener) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	ls.open = open
}

// all returns a copy of the list of open listeners.
func (ls *listenerSet) all() []*transport.Listener {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	return slices.Clone(ls.open)
}

// reopen gives a new socket to a listener whose socket was closed. If that fails, it retires the listener.
func (ls *listenerSet) reopen(old *transport.Listener) error {
	s := stateOf(old)
	ln, err := ls.openSocket(s, Access(old.Access()))
	if err != nil {
		ls.retire(old)
		return err
	}
	ls.mu.Lock()
	defer ls.mu.Unlock()
	ls.open[slices.Index(ls.open, old)] = ln
	s.former = append(s.former, old)
	return nil
}

// setAccess updates the access restrictions of the open listeners from a new configuration. Listeners are matched by
// URL.
func (ls *listenerSet) setAccess(next []Listener) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	find := accessFinder(next)
	for _, ln := range ls.open {
		ln.SetAccess(transport.Access(find(ln.URL(), Access(ln.Access()))))
		for _, former := range stateOf(ln).former {
			former.SetAccess(ln.Access())
		}
	}
}

// describe returns the open listeners.
func (ls *listenerSet) describe() []ListenerInfo {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	all := make([]ListenerInfo, len(ls.open))
	for i, l := range ls.open {
		all[i] = ListenerInfo{URL: address(l), Connections: l.Open()}
		for _, former := range stateOf(l).former {
			all[i].Connections += former.Open()
		}
	}
	return all
}

// stats returns the figures of the open listeners, and the traffic of the closed ones.
func (ls *listenerSet) stats() (all []ListenerStats, closed []Traffic) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for _, x := range ls.retired {
		closed = append(closed, x.Load())
	}
	all = make([]ListenerStats, len(ls.open))
	for i, ln := range ls.open {
		l := stateOf(ln)
		all[i] = ListenerStats{URL: address(ln), Connected: l.connected.Load(), Traffic: l.traffic.Load()}
		if l.CertificateEnd != nil {
			all[i].CertificateEnd = l.CertificateEnd()
		}
		if l.RevocationEnd != nil {
			all[i].RevocationEnd = l.RevocationEnd()
		}
		all[i].CertificateFault = l.CertificateFault != nil && l.CertificateFault()
	}
	return all, closed
}
