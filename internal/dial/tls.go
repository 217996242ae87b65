package dial

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// handshake starts TLS on a connection. On failure it closes the connection.
func (t Target) handshake(ctx context.Context, below net.Conn, o Options) (net.Conn, error) {
	begin := time.Now()
	conn := tls.Client(&stickyErrorConn{Conn: below}, t.tlsConfig(o.TLS))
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

// FirstToExpire returns the certificate in the server's chain that expires first. authority is that certificate's name,
// or "" if it is the server's own certificate. s must contain at least one certificate.
//
// If there are several verified chains, it uses the longest-lasting chain. If there is none, it uses the certificates
// that the server sent.
func FirstToExpire(s *tls.ConnectionState) (first *x509.Certificate, authority string) {
	chains := s.VerifiedChains
	if len(chains) == 0 {
		chains = [][]*x509.Certificate{s.PeerCertificates}
	}
	for _, chain := range chains {
		c := slices.MinFunc(chain, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
		if first == nil || c.NotAfter.After(first.NotAfter) {
			first = c
		}
	}
	if first.Equal(s.PeerCertificates[0]) {
		return first, ""
	}
	return first, printable(cmp.Or(first.Subject.CommonName, first.Subject.String()), 80)
}

// tlsConfig returns a copy of c with defaults filled in. c may be nil.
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

// stickyErrorConn refuses to write after a failed write, because the TLS stream then has a gap. Otherwise
// tls.Conn.Close would wait for a timeout to send its closing alert.
type stickyErrorConn struct {
	net.Conn
	broken atomic.Pointer[error]
}

func (f *stickyErrorConn) Write(p []byte) (int, error) {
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

// NetConn returns the connection below, as tls.Conn does.
func (f *stickyErrorConn) NetConn() net.Conn { return f.Conn }
