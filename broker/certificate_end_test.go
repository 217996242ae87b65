package broker

import (
	"crypto/tls"
	"crypto/x509"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/pki"
)

func TestCertificateEnd(t *testing.T) {
	chain := func(ends ...int64) (all []*x509.Certificate) {
		for _, end := range ends {
			all = append(all, &x509.Certificate{NotAfter: time.Unix(end, 0)})
		}
		return all
	}
	for _, x := range []struct {
		chains [][]*x509.Certificate
		want   time.Time
	}{
		{nil, time.Time{}},
		{[][]*x509.Certificate{chain(5, 9)}, time.Unix(5, 0)},
		{[][]*x509.Certificate{chain(5, 3, 9)}, time.Unix(3, 0)},
		{[][]*x509.Certificate{chain(5, 3), chain(5, 4), chain(5, 2)}, time.Unix(4, 0)},
	} {
		if got := certificateEnd(&tls.ConnectionState{VerifiedChains: x.chains}); !got.Equal(x.want) {
			t.Errorf("got %v, want %v", got, x.want)
		}
	}
}

// TestClientCertificateExpires sets the clock beyond the end of a certificate. Its client is disconnected, although its
// other credentials are valid for longer, and a connection whose handshake was in time is refused.
func TestClientCertificateExpires(t *testing.T) {
	t.Parallel()
	ca := pki.New(t.TempDir(), "ca")
	server := &tls.Config{
		Certificates: []tls.Certificate{ca.Server("127.0.0.1").TLS}, ClientCAs: pki.Pool(ca), ClientAuth: tls.VerifyClientCertIfGiven,
	}
	short := ca.Leaf("short", func(c *x509.Certificate) { c.NotAfter = time.Now().Add(20 * time.Minute) }).TLS
	long := ca.Client("long").TLS
	each(t, func(t *testing.T, io string) {
		m := new(machine)
		r, err := tryStartOn(t, Options{IO: io, SysInterval: -1, wallClock: m.wall, Authenticator: granting{time.Hour}},
			Listener{URL: "tls://127.0.0.1:0", TLS: server})
		if err != nil {
			t.Fatal(err)
		}
		r.addr = strings.TrimPrefix(r.addr, "tls://")
		dial := func(certs ...tls.Certificate) *peer {
			p := r.dial(packet.V5)
			c := tls.Client(p.c, &tls.Config{RootCAs: pki.Pool(ca), ServerName: "127.0.0.1", Certificates: certs})
			if err := c.HandshakeContext(t.Context()); err != nil {
				t.Fatal(err)
			}
			p.c = c
			return p
		}
		connect := func(p *peer, want packet.Reason) *peer {
			t.Helper()
			p.send(&packet.Connect{Version: packet.V5, CleanStart: true, HasAuthMethod: true, AuthMethod: "X"})
			if a := expect[*packet.Connack](p); a.Code != want {
				t.Fatalf("got %v, want %v", a.Code, want)
			}
			return p
		}
		ending := []*peer{connect(dial(short), packet.Success), connect(dial(short), packet.Success)}
		ending[1].send(&packet.Auth{Code: packet.Reauthenticate, Method: "X"})
		expect[*packet.Auth](ending[1])
		staying, late := []*peer{connect(dial(long), packet.Success), connect(dial(), packet.Success)}, dial(short)
		ending[0].quiet()

		m.jump(r, 30*time.Minute)
		for _, p := range ending {
			if d := expect[*packet.Disconnect](p); d.Code != packet.MaximumConnectTime {
				t.Errorf("got %v, want %v", d, packet.MaximumConnectTime)
			}
		}
		connect(late, packet.NotAuthorized)
		for _, p := range staying {
			p.quiet()
		}
	})
}
