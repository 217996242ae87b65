package api

import (
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// ServeTLS serves HTTPS on ln in the background. It also accepts plain HTTP on ln, to redirect browsers to HTTPS.
func (s *Server) ServeTLS(ln net.Listener, config *tls.Config) {
	s.Serve(optionalTLSListener{ln, config, s.o.Logger})
}

// lacksTLS reports whether r was sent as plain HTTP and must be repeated with HTTPS. Programs on this machine,
// including a local proxy, may use plain HTTP, because their traffic crosses no network.
func (s *Server) lacksTLS(r *http.Request) bool {
	from := arrivalOf(r.Context())
	if !from.skipsTLS() {
		return false
	}
	return !from.sameMachine || (s.proxy == nil && r.URL.Path == "/")
}

// redirectToTLS redirects a browser to HTTPS. Other clients get an error, because they would otherwise keep sending
// their token unencrypted. The redirect is temporary, because a browser would cache a permanent one even after TLS is
// turned off.
func redirectToTLS(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Connection", "close")
	reads := r.Method == http.MethodGet || r.Method == http.MethodHead
	if !reads || r.Host == "" || r.Header.Get("Authorization") != "" || isHealth(r.URL.Path) { // a 307 counts as healthy
		Refuse(w, BadRequest("this port requires HTTPS", "use https:// instead of http://"))
		return
	}
	http.Redirect(w, r, "https://"+r.Host+r.URL.RequestURI(), http.StatusTemporaryRedirect)
}

type optionalTLSListener struct {
	net.Listener
	config *tls.Config
	log    *slog.Logger
}

func (ln optionalTLSListener) Accept() (net.Conn, error) {
	c, err := ln.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &optionalTLS{Conn: c, config: ln.config, log: ln.log}, nil
}

// optionalTLS is a connection that serves either TLS or plain text. It uses TLS if the first byte from the client is
// the start of a TLS handshake. That check is deferred to the first Read, so that the server's limits and deadlines
// also apply to a client that sends nothing.
type optionalTLS struct {
	net.Conn
	config *tls.Config
	log    *slog.Logger

	once   sync.Once
	reader io.Reader
	err    error
	secure atomic.Pointer[tls.Conn] // nil: plain, or not known yet
}

// handshakeRecord is the first byte that a client sends with TLS.
const handshakeRecord = 22

func (c *optionalTLS) begin() {
	first := make([]byte, 1)
	if _, c.err = io.ReadFull(c.Conn, first); c.err != nil {
		return
	}
	whole := &prefixedConn{c.Conn, first}
	if first[0] != handshakeRecord {
		c.reader = whole
		return
	}
	secure := tls.Server(whole, c.config)
	c.reader = secure
	c.secure.Store(secure)
	_ = c.SetWriteDeadline(time.Now().Add(headerTime)) // if it fails, so does the handshake
	if c.err = secure.Handshake(); c.err != nil {
		c.log.Debug("TLS handshake of the HTTP server failed", "address", c.RemoteAddr().String(), "err", c.err)
	}
}

func (c *optionalTLS) Read(p []byte) (int, error) {
	c.once.Do(c.begin)
	if c.err != nil {
		return 0, c.err
	}
	return c.reader.Read(p)
}

func (c *optionalTLS) Write(p []byte) (int, error) { return c.outer().Write(p) }

func (c *optionalTLS) Close() error { return c.outer().Close() }

func (c *optionalTLS) outer() net.Conn {
	if secure := c.secure.Load(); secure != nil {
		return secure
	}
	return c.Conn
}

// prefixedConn is a connection whose Read first returns prefix, the bytes that were already read from it.
type prefixedConn struct {
	net.Conn
	prefix []byte
}

func (c *prefixedConn) Read(p []byte) (int, error) {
	if len(c.prefix) == 0 {
		return c.Conn.Read(p)
	}
	n := copy(p, c.prefix)
	c.prefix = c.prefix[n:]
	return n, nil
}
