package tap

import (
	"bytes"
	"context"
	"runtime/debug"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/wire"
	"github.com/myelin-mqtt/myelin/internal/wire/dissect"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestPayloadsStayHidden cuts and damages a PUBLISH, and checks that its payload cannot be read.
func TestPayloadsStayHidden(t *testing.T) {
	payload := []byte("secret payload")
	p, err := packet.NewPublish(&packet.Message{Topic: "home/door", Payload: payload, ContentType: "text"}, 0)
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range []packet.Version{packet.V311, packet.V5} {
		whole := packet.AppendPublish(nil, p, v, packet.PublishOpts{QoS: 1, ID: 7})
		begin := len(whole) - len(payload)
		for at := range begin {
			for _, wrong := range []byte{0, '#', 0x7F, 0xFF} {
				b := bytes.Clone(whole)
				b[at] = wrong
				if packet.FrameType(b) != packet.PUBLISH {
					continue
				}
				for _, cut := range [][]byte{b, b[:len(b)-3]} {
					e := broker.TapEvent{Head: cut, Client: broker.Client{ID: "c", Version: v}}
					if got := new(Choice).copy(&e); bytes.Contains(got, []byte("payl")) {
						t.Errorf("%v with %#x at %d: %q", v, wrong, at, got)
					}
				}
			}
		}
	}
}

// TestOtherProtocols checks that a token of a client that speaks HTTP cannot be read, with the flags of a PUBREC or
// invalid ones.
func TestOtherProtocols(t *testing.T) {
	for _, method := range []string{"GET", "POST"} {
		e := broker.TapEvent{Head: []byte(method + " / HTTP/1.1\r\nAuthorization: Bearer secret\r\n\r\n")}
		if got := (&Choice{Payloads: true}).copy(&e); bytes.Contains(got, []byte("secret")) || len(got) == 0 {
			t.Errorf("got %q, want the start of the request without its token", got)
		}
	}
}

// TestMalformedConnect checks that the fault is that of the packet, and not that of its overwritten bytes.
func TestMalformedConnect(t *testing.T) {
	x := New(Choice{}, MaxRate)
	connect := (&packet.Connect{
		Version: packet.V5, ClientID: "c", Username: "\xFF", HasUsername: true, Password: []byte("secret"), HasPassword: true,
	}).Append(nil, 0)
	x.Observe(&broker.TapEvent{Head: connect})
	x.Observe(&broker.TapEvent{Kind: broker.ConnectionEnded})
	ctx, cancel := context.WithTimeout(t.Context(), wait.Patience)
	defer cancel()
	var got *dissect.Fault
	x.Run(ctx, &wire.Options{Packet: func(p *wire.Packet) {
		got = p.Fault
		if bytes.Contains(p.Bytes, []byte("secret")) {
			t.Errorf("got %q, want the password hidden", p.Bytes)
		}
		cancel()
	}}, func(uint64) bool { return true })
	if got == nil || got.Text != "User Name: not valid UTF-8" {
		t.Errorf("got the fault %v, want invalid UTF-8 in the User Name", got)
	}
}

// TestUnansweredConnect checks that a CONNECT is shown although the broker ends the connection without an answer, and
// so is a packet whose end is missing.
func TestUnansweredConnect(t *testing.T) {
	x := New(Choice{Client: "c"}, MaxRate)
	who := broker.Client{Address: "10.0.0.7:1234"}
	connect := (&packet.Connect{Version: packet.V311, ClientID: "c", CleanStart: true}).Append(nil, 0)
	x.Observe(&broker.TapEvent{Client: who, Head: connect})
	x.Observe(&broker.TapEvent{Kind: broker.ConnectionEnded, Client: who})
	who.ID = "c"
	who.Version = packet.V311
	x.Observe(&broker.TapEvent{Client: who, Head: []byte{0x30, 0x80, 0x40, 0, 1, 'a', 'x', 'y'}})
	ctx, cancel := context.WithTimeout(t.Context(), wait.Patience)
	defer cancel()
	var got []packet.Type
	x.Run(ctx, &wire.Options{Packet: func(p *wire.Packet) {
		if got = append(got, p.Type()); p.Conversation.Number != len(got) {
			t.Errorf("%v is of conversation %d", p.Type(), p.Conversation.Number)
		}
		if len(got) == 2 {
			cancel()
		}
	}}, func(uint64) bool { return true })
	if len(got) != 2 || got[0] != packet.CONNECT || got[1] != packet.PUBLISH {
		t.Errorf("got the packets %v, want CONNECT and PUBLISH", got)
	}
}

// TestConnectStaysHidden checks that a password is always overwritten, and a will unless the viewer asks for payloads.
func TestConnectStaysHidden(t *testing.T) {
	for _, v := range []packet.Version{packet.V31, packet.V311, packet.V5} {
		connect := packet.Connect{
			Version: v, ClientID: "c", Username: "ada", HasUsername: true, Password: []byte("secret"), HasPassword: true,
			Will: &packet.Will{Message: packet.Message{Topic: "gone", Payload: []byte("farewell")}},
		}
		for _, payloads := range []bool{false, true} {
			got := (&Choice{Payloads: payloads}).copy(&broker.TapEvent{Head: connect.Append(nil, 0)})
			if bytes.Contains(got, []byte("secret")) || bytes.Contains(got, []byte("farewell")) != payloads {
				t.Errorf("%v, payloads %t: got %q, want no password, and the will only with payloads", v, payloads, got)
			}
		}
	}
}

// TestEarlierAlias shows the topic of an alias that was set before the tap began.
func TestEarlierAlias(t *testing.T) {
	x := New(Choice{}, MaxRate)
	m := &packet.Message{Topic: "home/door", Payload: []byte("open")}
	x.Observe(&broker.TapEvent{
		Client: broker.Client{ID: "c", Version: packet.V5}, Topic: []byte(m.Topic),
		Head: packet.AppendMessage(nil, m, packet.V5, packet.PublishOpts{Alias: 1, OmitTopic: true}),
	})
	if got := (<-x.queue).packet; !bytes.Contains(got, []byte(m.Topic)) || !bytes.HasSuffix(got, []byte("****")) {
		t.Errorf("got %q, want the topic and a hidden payload", got)
	}
}

// TestRate counts the packets beyond the rate, and shows packets again in the next second.
func TestRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := New(Choice{}, 3)
		for range 2 {
			for range 10 {
				x.Observe(&broker.TapEvent{Client: broker.Client{ID: "c", Version: packet.V5}, Head: []byte{0xC0, 0}})
			}
			time.Sleep(time.Second)
		}
		if shown, missed := len(x.queue), x.takeMissed(); shown != 6 || missed != 14 {
			t.Errorf("%d packets are shown and %d missed, want 6 and 14", shown, missed)
		}
	})
}

// TestSmallMachine checks that a viewer that does not read holds a part of the program's memory limit.
func TestSmallMachine(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(64 << 20))
	x := New(Choice{}, MaxRate)
	head := packet.AppendMessage(nil, &packet.Message{Topic: "a", Payload: make([]byte, 60_000)}, packet.V5, packet.PublishOpts{})
	for range 200 {
		x.Observe(&broker.TapEvent{Client: broker.Client{ID: "c", Version: packet.V5}, Head: head})
	}
	if n := x.bytes.Load(); n < 1<<20 || n > 3<<20 || x.limit.missed == 0 {
		t.Errorf("%d bytes wait, and %d packets are counted as missed", n, x.limit.missed)
	}
}
