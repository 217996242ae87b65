package released

//lint:file-ignore SA1019 The released API must keep working.

import (
	"errors"
	"testing"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/inprocess"
)

// A program that speaks MQTT on a LeafSession gets its messages, and nothing else.
func TestLeafSession(t *testing.T) {
	b, _ := inprocess.Start(t, broker.Options{}, broker.Listener{URL: "tcp://127.0.0.1:0"})
	l, ctx := broker.NewLeafSession(b), t.Context()
	err := errors.Join(l.Reserve(), l.Subscribe(ctx, []string{"up/#"}), l.Release(ctx),
		b.Publish(ctx, broker.Message{Topic: "up/a", QoS: 1}))
	if err != nil || !l.Reserved() {
		t.Fatal(err)
	}
	c, err := l.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Write((&packet.Connect{ClientID: "$leaf", SessionExpiry: 1 << 30}).Append(nil, packet.V5)); err != nil {
		t.Fatal(err)
	}
	var got []byte
	for _, want := range []packet.Type{packet.CONNACK, packet.PUBLISH} {
		p, size, err := packet.Parse(got, 0, packet.V5)
		for room := make([]byte, 1024); p == nil && err == nil; {
			var n int
			if n, err = c.Read(room); err == nil {
				got = append(got, room[:n]...)
				p, size, err = packet.Parse(got, 0, packet.V5)
			}
		}
		if err != nil || p.Type() != want {
			t.Fatalf("got %v, %v; want %v", p, err, want)
		}
		got = got[size:]
	}
}
