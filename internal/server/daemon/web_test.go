package daemon

import (
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/config"
)

func TestTheLoginLinkFollowsTheAddress(t *testing.T) {
	c := config.Config{Durability: "memory", HTTP: config.HTTP{Listen: ":0", Authority: true}}
	c.Listeners = []config.Listener{{URL: "tls://:8883", TLS: &config.TLS{}}}
	log := slog.New(slog.DiscardHandler)
	address := "192.0.2.1"
	s := api.New(api.Options{Logger: log})
	defer s.Close()
	e := httpEndpoints{Config: c, log: log, machine: func() []string { return []string{address} }}
	if err := e.open(t.Context(), s); err != nil {
		t.Fatal(err)
	}
	for _, address = range []string{"192.0.2.1", "192.0.2.2"} {
		if link := s.LoginLink(); !strings.Contains(link, "://"+address+":") {
			t.Errorf("the link is %s, want the address %s", link, address)
		}
	}
}

func TestRemotePageURL(t *testing.T) {
	for _, c := range []struct {
		listen         string
		names, machine []string
		want           string
	}{
		{"[::]:8090", nil, []string{"192.0.2.1"}, "192.0.2.1:8090"},
		{"[::]:8090", nil, []string{"fd00::1"}, "[fd00::1]:8090"},
		{"[::]:8090", []string{"localhost", "mqtt.example.test"}, []string{"192.0.2.1"}, "mqtt.example.test:8090"},
		{"[::]:8090", nil, nil, "localhost:8090"},
		{"192.0.2.7:8090", nil, []string{"192.0.2.1"}, "192.0.2.7:8090"},
		{"127.0.0.1:8090", nil, []string{"192.0.2.1"}, "127.0.0.1:8090"},
	} {
		e := httpEndpoints{machine: func() []string { return c.machine }}
		e.TLS.Names = c.names
		if got := e.pageURL("http", net.TCPAddrFromAddrPort(netip.MustParseAddrPort(c.listen)), true); got != "http://"+c.want {
			t.Errorf("%+v: got %s, want http://%s", c, got, c.want)
		}
	}
}
