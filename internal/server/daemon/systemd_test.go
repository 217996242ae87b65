package daemon

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestCheckSockets checks that the address of systemd's socket decides whether a listener is local, and not its URL.
func TestCheckSockets(t *testing.T) {
	const url = "tcp://localhost:1883"
	for _, x := range []struct {
		at             net.IP
		allow, refused bool
	}{
		{at: net.IPv6loopback},
		{at: net.IPv6unspecified, refused: true},
		{at: net.IPv6unspecified, allow: true},
	} {
		d := &daemon{sockets: map[string]net.Addr{url: &net.TCPAddr{IP: x.at, Port: 1883}}}
		err := d.checkSockets(config.Config{Listeners: []config.Listener{{URL: url, Systemd: "mqtt"}}, AllowUnauthenticated: x.allow})
		if (err != nil) != x.refused {
			t.Errorf("%+v: got %v, want an error: %v", x, err, x.refused)
		}
	}
}

// TestIsHealthy checks that the watchdog is not fed while an event loop is blocked.
func TestIsHealthy(t *testing.T) {
	t.Parallel()
	hold := make(chan bool)
	b, err := broker.New(broker.Options{
		Loops: 1, Listeners: []broker.Listener{{URL: "tcp://127.0.0.1:0"}},
		Events: broker.Events{Subscribed: func(*broker.Client, string, packet.QoS) { <-hold }},
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	over := make(chan error, 1)
	go func() { over <- b.Serve(ctx) }()
	until := func(what string, want bool) {
		t.Helper()
		for end := time.Now().Add(wait.Patience); isHealthy(b, time.Second) != want; <-time.After(10 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("it never %s", what)
			}
		}
	}
	for len(b.Addresses()) == 0 {
		<-time.After(time.Millisecond)
	}
	c, err := client.Dial(ctx, b.Addresses()[0], client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	until("turns", true)
	go c.Subscribe(ctx, func(*client.Received) {}, client.Filter("a", 0))
	until("starves", false)
	close(hold)
	until("turns again", true)
	c.Close()
	stop()
	if err := <-over; err != nil {
		t.Error(err)
	}
}

// TestSameAddress checks how sockets are matched to listeners.
func TestSameAddress(t *testing.T) {
	tcp := func(s string) net.Addr {
		a, err := net.ResolveTCPAddr("tcp", s)
		if err != nil {
			t.Fatal(err)
		}
		return a
	}
	for _, x := range []struct {
		url  string
		at   net.Addr
		want bool
	}{
		{"tcp://:1883", tcp("[::]:1883"), true},
		{"tcp://0.0.0.0:1883", tcp("[::]:1883"), true},
		{"ws://127.0.0.1:1883/mqtt", tcp("127.0.0.1:1883"), true},
		{"tcp://:1883", tcp("127.0.0.1:1883"), false},
		{"tcp://:1884", tcp("[::]:1883"), false},
		{"unix:///run/m.sock", &net.UnixAddr{Name: "/run/m.sock", Net: "unix"}, true},
		{"unix:///run/n.sock", &net.UnixAddr{Name: "/run/m.sock", Net: "unix"}, false},
		{"tcp://:1883", &net.UnixAddr{Name: "/run/m.sock", Net: "unix"}, false},
	} {
		if got := sameAddress(x.url, x.at); got != x.want {
			t.Errorf("sameAddress(%s, %s) = %v, want %v", x.url, x.at, got, x.want)
		}
	}
}
