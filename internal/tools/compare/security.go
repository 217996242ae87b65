package compare

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"math/big"
	"net"
	"time"
)

// security is the TLS configuration of both sides. A nil security means no TLS.
type security struct{ server, client *tls.Config }

// newSecurity creates a certificate for the loopback address. Both protocols get the same configuration: TLS 1.3 only,
// and devices resume their sessions.
func newSecurity(postQuantum bool) (*security, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("create a key: %w", err)
	}
	c := &x509.Certificate{
		SerialNumber: big.NewInt(1),
		Subject:      pkix.Name{CommonName: "myelin compare"},
		NotBefore:    time.Now().Add(-time.Hour),
		NotAfter:     time.Now().Add(24 * time.Hour),
		IPAddresses:  []net.IP{net.IPv4(127, 0, 0, 1)},
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, c, c, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("create a certificate: %w", err)
	}
	if c, err = x509.ParseCertificate(der); err != nil {
		return nil, fmt.Errorf("read the new certificate: %w", err)
	}
	roots := x509.NewCertPool()
	roots.AddCert(c)
	// Go prefers a post-quantum key exchange, whose 2.3 kB microcontrollers do not send.
	curves := []tls.CurveID{tls.X25519, tls.CurveP256}
	if postQuantum {
		curves = append(curves, tls.X25519MLKEM768)
	}
	return &security{
		server: &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}},
		client: &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: roots, CurvePreferences: curves},
	}, nil
}

// device returns the TLS configuration for one device, with its own session cache. It returns nil if s is nil. The
// callback receives the connection state during each handshake.
func (s *security) device(negotiated func(tls.ConnectionState)) *tls.Config {
	if s == nil {
		return nil
	}
	c := s.client.Clone()
	c.ClientSessionCache = tls.NewLRUClientSessionCache(1)
	c.VerifyConnection = func(state tls.ConnectionState) error {
		negotiated(state)
		return nil
	}
	return c
}
