package api

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
)

// arrival describes how a request arrived.
type arrival struct {
	loopback bool // through a loopback listener
	socket   bool // through the control socket; file permissions protect it, so the role is Admin
	// sameMachine means that the peer has a loopback address. It may be a proxy.
	sameMachine bool
	// local means that the request gets the role Open without a token. It is never set if Options.PublicURL is, because
	// no header can tell a proxy from a program on this machine.
	local bool
	tls   *optionalTLS // nil on a listener without a certificate
}

// skipsTLS reports whether the request is plain HTTP on a listener with a certificate.
func (a arrival) skipsTLS() bool { return a.tls != nil && a.tls.secure.Load() == nil }

type arrivalKey struct{}

// IsLocal reports whether the request with this context is known to come from this machine.
func IsLocal(ctx context.Context) bool {
	from := arrivalOf(ctx)
	return from.local || from.socket
}

func arrivalOf(ctx context.Context) arrival {
	from, _ := ctx.Value(arrivalKey{}).(arrival)
	return from
}

// throughListener returns the context for the requests of a listener.
func (s *Server) throughListener(ctx context.Context, ln net.Listener) context.Context {
	loopback := isLoopbackAddress(ln.Addr())
	from := arrival{loopback: loopback, local: loopback && s.proxy == nil, socket: ln.Addr().Network() == "unix"}
	return context.WithValue(ctx, arrivalKey{}, from)
}

// throughConn returns the context for requests on the connection c. The context records the connection's TLS state, and
// whether the peer is on this machine.
func throughConn(ctx context.Context, c net.Conn) context.Context {
	from := arrivalOf(ctx)
	from.sameMachine = isLoopbackAddress(c.RemoteAddr())
	from.tls, _ = c.(*optionalTLS)
	return context.WithValue(ctx, arrivalKey{}, from)
}

// isForwarded reports whether a proxy says that it has passed the request on.
func isForwarded(r *http.Request) bool {
	for name := range r.Header {
		if name == "Forwarded" || strings.HasPrefix(name, "X-Forwarded-") {
			return true
		}
	}
	return false
}

func isLoopbackAddress(a net.Addr) bool {
	tcp, ok := a.(*net.TCPAddr)
	return ok && tcp.IP.IsLoopback()
}

// proxy describes the reverse proxy at Options.PublicURL. A nil proxy matches no host and no origin.
type proxy struct {
	base   string // without a slash at the end
	host   string // without the port, which proxies often leave out
	origin string // as a browser writes it
}

func newProxy(publicURL string) *proxy {
	u, err := url.Parse(publicURL)
	if err != nil || u.Host == "" {
		return nil
	}
	usualPort := map[string]string{"http": ":80", "https": ":443"}[u.Scheme]
	return &proxy{
		base: strings.TrimRight(publicURL, "/"), host: u.Hostname(),
		origin: u.Scheme + "://" + strings.TrimSuffix(u.Host, usualPort),
	}
}

func (p *proxy) hasHost(host string) bool {
	return p != nil && strings.EqualFold(hostName(host), p.host)
}

func (p *proxy) hasOrigin(origin string) bool { return p != nil && strings.EqualFold(origin, p.origin) }

// hostName returns a Host header without its port and brackets.
func hostName(host string) string { return (&url.URL{Host: host}).Hostname() }

// isLoopback reports whether a Host header is a loopback address or "localhost". To prevent DNS rebinding, other names
// do not count, even if they resolve to a loopback address.
func isLoopback(host string) bool {
	name := hostName(host)
	a, err := netip.ParseAddr(name)
	return (err == nil && a.IsLoopback()) || strings.EqualFold(name, "localhost")
}

// pageFor returns the URL under which the sender of a request reaches the page.
func (s *Server) pageFor(r *http.Request) string {
	switch {
	case s.proxy != nil:
		return s.proxy.base
	case arrivalOf(r.Context()).tls != nil:
		return "https://" + r.Host
	}
	return "http://" + r.Host
}
