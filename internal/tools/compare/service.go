package compare

import (
	"context"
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

// service is the server's side of a transport, and knows how devices connect to it.
type service interface {
	// connect connects a device through a link, and returns when commands can reach it. command is called with each
	// command, on any goroutine. If it is nil, the device wants none.
	connect(ctx context.Context, name string, l *link, command func([]byte)) (device, error)
	// ready waits until n devices have dealt with all commands, and can receive the next one.
	ready(ctx context.Context, n int) error
	// send sends a command to all devices.
	send(ctx context.Context, payload []byte) error
	// idle connects a device that has nothing to report for the time d, but must stay within reach.
	idle(ctx context.Context, l *link, d time.Duration) error
	// close ends the service, after its devices.
	close()
}

// device is the program of a device.
type device interface {
	// report sends a reading, and returns when it is as safe as the transport promises.
	report(ctx context.Context, payload []byte) error
	// reconnected waits until a connection that broke has been replaced, if the transport keeps one.
	reconnected(ctx context.Context) error
	close(ctx context.Context)
}

// start starts the service of a transport. reading is called with each reading that reaches the server's program, on
// any goroutine.
func start(t Transport, secure *security, reading func([]byte)) (service, error) {
	if t.web != 0 {
		return startHTTP(t, secure, reading)
	}
	return startMQTT(t, secure, reading)
}

// Both protocols use the same paths, for requests and as topics.
const (
	readingsOf = "building-3/%s/temperature"
	commands   = "building-3/commands"
)

const (
	// keepAlive is how often a device and a server exchange something so that an idle connection survives.
	keepAlive = 5 * time.Minute
	// pollEvery is how often a device asks for commands if the server cannot send them.
	pollEvery = time.Minute
	// rest is how long a pause between two messages really lasts, so that every program sleeps when the next one comes.
	rest = 200 * time.Microsecond
	// retryAfter is how long a device waits after a failure.
	retryAfter = 10 * time.Millisecond
)

// security is the TLS configuration of both sides. A nil security means no TLS.
type security struct{ server, client *tls.Config }

// newSecurity creates a certificate for the loopback address. Both protocols get the same configuration: TLS 1.3 only,
// and devices resume their sessions.
func newSecurity() (*security, error) {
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
	return &security{
		server: &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}},
		client: &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: roots},
	}, nil
}

// device returns the configuration of one device, which remembers its TLS sessions.
func (s *security) device() *tls.Config {
	if s == nil {
		return nil
	}
	c := s.client.Clone()
	c.ClientSessionCache = tls.NewLRUClientSessionCache(1)
	return c
}
