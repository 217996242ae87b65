package dial

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"time"
)

// handshake starts TLS on a connection. On failure it closes the connection.
func (t Target) handshake(ctx context.Context, below net.Conn, o Options) (net.Conn, error) {
	begin := time.Now()
	conn := tls.Client(&brittleConn{Conn: below}, t.tlsConfig(o.TLS))
	err := conn.HandshakeContext(ctx)
	var state *tls.ConnectionState
	if s := conn.ConnectionState(); err == nil || s.Version != 0 {
		state = &s
		if bad, ok := errors.AsType[*tls.CertificateVerificationError](err); ok && s.PeerCertificates == nil {
			s.PeerCertificates = bad.UnverifiedCertificates
		}
	}
	o.report(TLS, begin, remote(below, t), state, err)
	if err != nil {
		_ = below.Close()
		return nil, fail(ctx, TLS, t.Address(), err)
	}
	return conn, nil
}

// tlsConfig sets the defaults of a TLS configuration.
func (t Target) tlsConfig(c *tls.Config) *tls.Config {
	c = cmp.Or(c.Clone(), &tls.Config{})
	if c.ServerName == "" {
		// Certificates contain neither zones nor a final dot.
		host, _, _ := strings.Cut(t.Host, "%")
		c.ServerName = strings.TrimSuffix(host, ".")
	}
	c.MinVersion = cmp.Or(c.MinVersion, tls.VersionTLS12)
	return c
}

// brittleConn refuses to write after a failed write, because the TLS stream then has a gap. Otherwise tls.Conn.Close
// would wait for a timeout to send its closing alert.
type brittleConn struct {
	net.Conn
	broken atomic.Pointer[error]
}

func (f *brittleConn) Write(p []byte) (int, error) {
	if err := f.broken.Load(); err != nil {
		return 0, *err
	}
	n, err := f.Conn.Write(p)
	if err != nil {
		f.broken.Store(&err)
	}
	return n, err
}

// remote returns the remote address of a connection.
func remote(c net.Conn, t Target) string {
	if a := c.RemoteAddr(); a != nil && a.String() != "" {
		return a.String()
	}
	return t.Address()
}
