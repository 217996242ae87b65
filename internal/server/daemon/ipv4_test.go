package daemon

import (
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/access/certs"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/port"
)

// portWithoutIPv6 returns a port that is free for IPv4 only. A socket that accepts both families cannot be bound to it.
func portWithoutIPv6(t *testing.T) string {
	free, err := port.Free()
	if err != nil {
		t.Fatal(err)
	}
	_, number, _ := net.SplitHostPort(free)
	six, err := net.Listen("tcp6", "[::1]:"+number)
	if err != nil {
		need.Lack(t, "no IPv6: ", err)
	}
	t.Cleanup(func() { _ = six.Close() })
	return number
}

func TestTheHTTPServerCanListenOnIPv4Only(t *testing.T) {
	e := httpEndpoints{Config: config.Config{HTTP: config.HTTP{Listen: "0.0.0.0:" + portWithoutIPv6(t)}}}
	ln, err := e.listen()
	if err != nil {
		t.Fatalf("got %v, want a socket that leaves IPv6 alone", err)
	}
	_ = ln.Close()
}

func TestACMECanListenOnIPv4Only(t *testing.T) {
	ca := httptest.NewServer(http.NotFoundHandler())
	defer ca.Close()
	log := slog.New(slog.DiscardHandler)
	issuer, err := certs.NewACME(certs.ACMEOptions{Directory: ca.URL, Domains: []string{"mqtt.test"}, Cache: t.TempDir(), Logger: log})
	if err != nil {
		t.Fatal(err)
	}
	d := &daemon{issuer: issuer}
	d.Log = log
	d.Started.ACME.HTTP = "0.0.0.0:" + portWithoutIPv6(t)
	stop, err := d.runACME()
	if err != nil {
		t.Fatalf("got %v, want a socket that leaves IPv6 alone", err)
	}
	stop()
}
