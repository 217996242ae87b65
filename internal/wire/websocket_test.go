package wire

import (
	"net/netip"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/transport/ws"
	"github.com/myelin-mqtt/myelin/packet"
)

// TestHeaderApart finds the packets of a server that sends the header of each frame in a segment of its own, in a
// capture that begins later.
func TestHeaderApart(t *testing.T) {
	for _, size := range []int{1, 300, 70_000} {
		for _, clientFirst := range []bool{false, true} {
			found := 0
			c := NewConversation(&Options{Packet: func(p *Packet) {
				if p.Topic() == "home/door" {
					found++
				}
			}}, netip.AddrPort{}, netip.AddrPort{})
			c.midway = true
			c.onPort = false
			c.sure = false
			if clientFirst {
				c.Feed(true, time.Time{}, ws.AppendMasked(nil, ws.Binary, []byte{0xC0, 0}))
			}
			for range 2 {
				m := &packet.Message{Topic: "home/door", Payload: make([]byte, size)}
				b := packet.AppendMessage(nil, m, packet.V311, packet.PublishOpts{})
				c.Feed(false, time.Time{}, ws.AppendHeader(nil, len(b)))
				c.Feed(false, time.Time{}, b)
			}
			if found != 2 {
				t.Errorf("%d bytes, client first %t: %d messages, want 2", size, clientFirst, found)
			}
		}
	}
}
