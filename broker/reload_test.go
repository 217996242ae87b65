package broker

import (
	"slices"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
)

func TestReload(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1})
	o := *r.options()
	o.Queue = QueueOptions{} // a limit that is set differs from the same default
	o.MaxPacketSize = 4000
	o.Loops = 7
	o.MaxConnectSize = 500
	applied, restart, err := r.Reload(o)
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(applied, []string{"max_packet_size", "max_connect_size"}) || !slices.Equal(restart, []string{"loops"}) {
		t.Errorf("applied %v, restart %v", applied, restart)
	}
	p := r.client("p")
	p.raw(append([]byte{0x30, 0xff, 0x7f}, make([]byte, 100)...)) // announces 16 KiB
	if d := expect[*packet.Disconnect](p); d.Code != packet.PacketTooLarge {
		t.Errorf("got %v, want PacketTooLarge", d)
	}
	q := r.dial(packet.V5)
	q.raw([]byte{0x10, 0xff, 0x7f})
	q.closed()
	if _, _, err := r.Reload(Options{IO: "steam", MaxPacketSize: -1}); err == nil ||
		!strings.Contains(err.Error(), "steam") || !strings.Contains(err.Error(), "MaxPacketSize") {
		t.Errorf("faults: %v", err)
	}
}

// TestReloadKeepsTheAccessRules checks that options from a file do not remove what the program has passed to New.
func TestReloadKeepsTheAccessRules(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1, Authorizer: accessFunc(noPublishing)})
	if _, _, err := r.Reload(Options{SysInterval: -1}); err != nil {
		t.Fatal(err)
	}
	p := r.client("p")
	if code := p.publish(packet.Message{Topic: "secret/door"}); code != packet.NotAuthorized {
		t.Errorf("got %v, want NotAuthorized", code)
	}
}

// TestReloadKeepsPromises checks that a connection keeps the limits in its CONNACK.
func TestReloadKeepsPromises(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		r := start(t, Options{IO: io, SysInterval: -1})
		p := r.client("p")
		if _, _, err := r.Reload(Options{SysInterval: -1, ReceiveMaximum: 1, MaxPacketSize: 100, TopicAliasMaximum: -1}); err != nil {
			t.Fatal(err)
		}
		x := packet.AppendPublish(nil, message("a", strings.Repeat("x", 200), 2, 2), packet.V5,
			packet.PublishOpts{QoS: 2, ID: 2, Alias: 64})
		p.send(message("a", "1", 2, 1))
		p.raw(x)
		for range 2 {
			if a := expect[*packet.Ack](p); a.Code.Failed() {
				t.Errorf("got %v, want a success code", a)
			}
		}
		q, a := r.connect(packet.Connect{ClientID: "q", CleanStart: true})
		if *a.ReceiveMax != 1 || *a.MaxPacket != 100 || *a.AliasMax != 0 {
			t.Errorf("got %v, want receive maximum 1, packet size 100 and no aliases", a)
		}
		q.send(message("a", "1", 2, 1), message("a", "2", 2, 2))
		expect[*packet.Ack](q)
		if d := expect[*packet.Disconnect](q); d.Code != packet.ReceiveMaximumExceeded {
			t.Errorf("got %v, want ReceiveMaximumExceeded", d)
		}
	})
}
