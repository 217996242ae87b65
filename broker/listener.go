package broker

import (
	"crypto/tls"
	"io/fs"
	"net"
	"net/netip"
	"sync/atomic"
	"time"
)

// Listener is an address where the broker accepts connections.
type Listener struct {
	// URL is tcp://HOST:PORT, tls://HOST:PORT, unix:///PATH, ws://HOST:PORT/PATH or wss://HOST:PORT/PATH. The default
	// path is /mqtt. Port 0 picks a free port.
	URL string
	// Open is a socket that is open already, for example one passed by systemd. URL still says which protocol it
	// speaks. The broker closes it.
	Open net.Listener
	// Access restricts who may connect. Broker.Reload changes it for every listener with this URL, and
	// Broker.RevalidateClients disconnects clients whose addresses it no longer allows.
	Access Access
	// Socket sets the permissions of a Unix socket.
	Socket Socket
	// TLS is required for tls and wss, and not allowed for others. Use its GetConfigForClient to replace certificates
	// while the broker runs.
	TLS *tls.Config
	// Identify returns the identity that the certificate of a client stands for, before the Authenticator is asked. A
	// user name replaces the one in the CONNECT. A client identifier is assigned to clients that send none; a client
	// that sends another one is refused with reason code 0x85. An empty string leaves the client's own. An error
	// refuses the client with 0x87, and is logged. Identify must return immediately. If it is nil, certificates give no
	// identity.
	Identify func(*tls.ConnectionState) (username, clientID string, err error)
	// UsernameAsClientID makes the user name of each client its client identifier, whatever the CONNECT says. Clients
	// without a user name are refused.
	UsernameAsClientID bool
	// Trusts returns an error if a client's certificate is no longer trusted, although its TLS handshake succeeded. It
	// is called for each CONNECT and by Broker.RevalidateClients, and must return immediately. If it is nil, all
	// certificates stay trusted.
	Trusts func(*tls.ConnectionState) error
	// CertificateEnd returns when the first of the listener's certificates expires, for Stats and $SYS. It may be nil.
	CertificateEnd func() time.Time
	// RevocationEnd returns when the first of the listener's revocation lists is out of date, for Stats, or the zero
	// time if there are none. It may be nil.
	RevocationEnd func() time.Time
	// CertificateFault reports whether the listener uses old certificates because their files have an error now. It may
	// be nil.
	CertificateFault func() bool
}

// same reports whether two listeners differ only in what Reload can change.
func (l Listener) same(o Listener) bool {
	return l.URL == o.URL && l.Socket == o.Socket && l.UsernameAsClientID == o.UsernameAsClientID &&
		(l.TLS == nil) == (o.TLS == nil)
}

// Access restricts who may connect to a Listener, before the client has sent anything. The zero value allows everyone.
// Addresses do not matter for a Unix socket.
type Access struct {
	// Allow and Deny are addresses. Those in Deny may not connect. If Allow is not empty, only those in Allow may.
	Allow, Deny []netip.Prefix
	// MaxConns is the number of connections that the listener has at the same time. Default: no limit.
	MaxConns int
	// MaxConnsPerAddr is the same for one IPv4 address or one IPv6 network of 64 bits. Default: no limit.
	MaxConnsPerAddr int
	// MaxConnectingPerAddr is the number of those that have not got their CONNACK yet. Default: no limit.
	MaxConnectingPerAddr int
	// Rate is the number of new connections per second, and RatePerAddr the number from one address. The connections of
	// one second may arrive at once. Default: no limit.
	Rate, RatePerAddr float64
	// Proxies are the addresses of proxies whose connections begin with a PROXY header, of version 1 or 2. The client's
	// address is the one in the header. Others may not send such a header.
	Proxies []netip.Prefix
	// Origins are the web pages that may connect over WebSocket: origins like https://app.example, "local" for pages
	// from this machine, "same" for pages from the host that the client connects to, or "*" for all, which is the
	// default. Clients other than browsers are not affected.
	Origins []string
	// Paths are served over WebSocket in addition to that of the URL. A path that ends in /* stands for all paths with
	// that beginning.
	Paths []string
}

// Socket sets the permissions of a Unix socket.
type Socket struct {
	// Mode is the mode of the socket's file. Default: what the umask leaves.
	Mode fs.FileMode
	// Owner is USER, USER:GROUP or :GROUP, each as a name or a number. Default: the owner of the process.
	Owner string
}

// listenerState is a Listener that is open.
type listenerState struct {
	Listener
	connected atomic.Int64
	traffic   traffic
}

// ListenerInfo describes an open listener.
type ListenerInfo struct {
	URL         string // with the port that is in use
	Connections int64  // in any state
}

// Listeners returns the open listeners.
func (b *Broker) Listeners() []ListenerInfo {
	b.mu.Lock()
	defer b.mu.Unlock()
	all := make([]ListenerInfo, len(b.listeners))
	for i, l := range b.listeners {
		all[i] = ListenerInfo{URL: address(l), Connections: l.Open()}
	}
	return all
}

// ListenerStats are the figures of one listener.
type ListenerStats struct {
	URL       string // with the port that is in use
	Connected int64  // clients that are connected now
	Traffic
	// CertificateEnd is when the first of its certificates expires. It is zero if there are none, or if the time is not
	// known.
	CertificateEnd time.Time
	// RevocationEnd is when the first of its revocation lists is out of date. It is zero if there are none.
	RevocationEnd time.Time
	// CertificateFault means that the listener uses old certificates because their files have an error now.
	CertificateFault bool
}

func (b *Broker) listenerStats() []ListenerStats {
	b.mu.Lock()
	defer b.mu.Unlock()
	all := make([]ListenerStats, len(b.listeners))
	for i, ln := range b.listeners {
		l := ln.Data().(*listenerState)
		all[i] = ListenerStats{URL: address(ln), Connected: l.connected.Load(), Traffic: l.traffic.load()}
		if l.CertificateEnd != nil {
			all[i].CertificateEnd = l.CertificateEnd()
		}
		if l.RevocationEnd != nil {
			all[i].RevocationEnd = l.RevocationEnd()
		}
		all[i].CertificateFault = l.CertificateFault != nil && l.CertificateFault()
	}
	return all
}
