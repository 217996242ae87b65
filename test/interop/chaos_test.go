package interop

import (
	"fmt"
	"net"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/chaos"
	"github.com/myelin-mqtt/myelin/test/port"
)

// TestChaosMosquitto checks that our client keeps its promises with Mosquitto over connections that break.
// MYELIN_CHAOS=1000 is a long run; see package chaos. Mosquitto 2.0.11 exceeds the Receive Maximum of a returning
// client by one message, so the client ends some connections itself.
func TestChaosMosquitto(t *testing.T) {
	for _, l := range []chaos.Load{
		{Name: "qos 2 5.0", Version: packet.V5, QoS: 2},
		{Name: "qos 2 3.1.1", Version: packet.V311, QoS: 2},
		{Name: "qos 1 5.0", Version: packet.V5, QoS: 1},
		{Name: "qos 1 3.1.1", Version: packet.V311, QoS: 1},
		{Name: "deaths 5.0", Version: packet.V5, QoS: 2, Graves: 60},
		{Name: "deaths 3.1.1", Version: packet.V311, QoS: 2, Graves: 60},
	} {
		l.Mix = chaos.Cuts()
		l.Faults = 30
		t.Run(l.Name, func(t *testing.T) { l.Test(t, mosquitto) })
	}
}

// mosquitto starts the broker, as it is shipped but without limits to its queues, until the test ends.
func mosquitto(t *testing.T) (url string) {
	t.Helper()
	addr, err := port.Free()
	if err != nil {
		t.Fatal(err)
	}
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		t.Fatal(err)
	}
	mosquittoWith(t, t.TempDir(), fmt.Sprintf("listener %s %s\nallow_anonymous true\nmax_queued_messages 0\nmax_queued_bytes 0\n",
		port, host), addr)
	return "tcp://" + addr
}

// mosquittoWith starts the broker with a configuration, which it finds in the folder, and waits until it listens.
func mosquittoWith(t *testing.T, dir, conf, addr string) *broker {
	t.Helper()
	b := &broker{tcp: addr}
	if err := b.serveMosquitto(dir, conf); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := b.stop(); err != nil {
			t.Errorf("stop mosquitto: %v", err)
		}
		if t.Failed() {
			t.Logf("its log: %s", b.log)
		}
	})
	return b
}
