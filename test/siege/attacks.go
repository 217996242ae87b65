package main

import (
	"context"
	"math/rand/v2"
	"net"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// attack is one way to trouble a broker. run returns when ctx ends.
type attack struct {
	name string
	run  func(ctx context.Context, a *attacker) error

	stalls bool   // see launchStalls
	limits limits // of its broker
}

// attacks returns all attacks. Silent ones use more sockets than those that send data.
func attacks(sockets int) []attack {
	some := sockets / 5
	few := max(sockets/200, 4)
	return append([]attack{
		{name: "silent", run: func(ctx context.Context, a *attacker) error {
			return a.hold(ctx, a.tcp, sockets, func(context.Context, net.Conn) {})
		}},
		{name: "half a CONNECT", run: func(ctx context.Context, a *attacker) error {
			b := append([]byte{0x10, 0xff, 0xff, 0x03}, make([]byte, 60<<10)...) // as much as may be sent without a password
			copy(b[4:], "\x00\x04MQTT\x05\x02")
			return a.hold(ctx, a.tcp, some, func(_ context.Context, c net.Conn) { _, _ = c.Write(b) })
		}},
		{name: "slow CONNECT", run: func(ctx context.Context, a *attacker) error {
			b := a.connect("slow", password, 0)
			return a.hold(ctx, a.tcp, some, func(ctx context.Context, c net.Conn) { drip(ctx, c, b[:len(b)-1]) })
		}},
		{name: "half a TLS handshake", run: func(ctx context.Context, a *attacker) error {
			hello, err := clientHello()
			if err != nil {
				return err
			}
			return a.hold(ctx, a.tls, some, func(_ context.Context, c net.Conn) {
				_, _ = c.Write(hello[:len(hello)/(1+rand.IntN(2))]) // a complete one costs the broker a signature
			})
		}},
		{name: "half an upgrade", run: func(ctx context.Context, a *attacker) error {
			return a.hold(ctx, a.ws, some, func(ctx context.Context, c net.Conn) {
				drip(ctx, c, []byte("GET /mqtt HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nCookie: "))
			})
		}},
		{name: "connect and go", run: func(ctx context.Context, a *attacker) error {
			return a.repeat(ctx, a.tcp, few, func(context.Context, net.Conn) {})
		}},
		{name: "wrong password", run: func(ctx context.Context, a *attacker) error {
			return a.hold(ctx, a.tcp, few, func(_ context.Context, c net.Conn) { _, _ = c.Write(a.connect("", "wrong", 0)) })
		}},
		{name: "malformed", run: func(ctx context.Context, a *attacker) error {
			return a.repeat(ctx, a.tcp, few, func(_ context.Context, c net.Conn) {
				if rand.IntN(2) == 0 && a.enter(c, "", 0) != nil {
					return
				}
				b := make([]byte, 2+rand.IntN(200))
				for i := range b {
					b[i] = byte(rand.Uint32())
				}
				b[1] = byte(len(b) - 2) // the length of the packet is right as a rule, nothing else
				_, _ = c.Write(b)
				drain(c, time.Second/10)
			})
		}},
		{name: "oversized", run: func(ctx context.Context, a *attacker) error {
			piece := make([]byte, 64<<10)
			return a.repeat(ctx, a.tcp, few, func(ctx context.Context, c net.Conn) {
				kind := byte(0x10)
				if rand.IntN(2) == 0 && a.enter(c, "", 0) == nil {
					kind = 0x30
				}
				_, err := c.Write([]byte{kind, 0xff, 0xff, 0xff, 0x7f}) // announces 256 MiB
				for err == nil && ctx.Err() == nil {
					_, err = c.Write(piece)
				}
			})
		}},
		{name: "gone without a word", run: func(ctx context.Context, a *attacker) error {
			// A lost network leaves connections that have been accepted, and are silent.
			return a.hold(ctx, a.tcp, some, func(_ context.Context, c net.Conn) { _ = a.enter(c, "", 1) })
		}},
		{name: "two of one name", run: func(ctx context.Context, a *attacker) error {
			return a.hold(ctx, a.tcp, 2, func(_ context.Context, c net.Conn) { _ = a.enter(c, "twin", 0) })
		}},
		{name: "flood", run: func(ctx context.Context, a *attacker) error {
			return a.repeat(ctx, a.tcp, 2, func(ctx context.Context, c net.Conn) {
				if a.enter(c, "", 0) == nil {
					publish(ctx, c, 256, 0)
				}
			})
		}},
		{name: "deaf", run: func(ctx context.Context, a *attacker) error {
			// Subscribers read nothing, and a publisher floods them.
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			go func() {
				_ = a.repeat(ctx, a.tcp, 1, func(ctx context.Context, c net.Conn) {
					if a.enter(c, "", 0) == nil {
						publish(ctx, c, 16<<10, 5*time.Millisecond)
					}
				})
			}()
			return a.repeat(ctx, a.tcp, few, func(ctx context.Context, c net.Conn) {
				if a.enter(c, "", 0) != nil {
					return
				}
				s := packet.Subscribe{ID: 1, Filters: []packet.Subscription{{Filter: "flood"}}}
				_, _ = c.Write(s.Append(nil, packet.V5))
				<-ctx.Done()
			})
		}},
	}, stalledAttacks()...)
}

// publish sends messages of QoS 0 as fast as the connection takes them, or one in each pause.
func publish(ctx context.Context, c net.Conn, size int, pause time.Duration) {
	b := packet.AppendMessage(nil, &packet.Message{Topic: "flood", Payload: make([]byte, size)}, packet.V5, packet.PublishOpts{})
	for ctx.Err() == nil {
		if _, err := c.Write(b); err != nil {
			return
		}
		if pause > 0 && sleep(ctx, pause) != nil {
			return
		}
	}
}
