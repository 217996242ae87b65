package mosquittotools

import (
	"cmp"
	"fmt"
	"strings"
	"sync"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/packet"
)

// debugLog prints packets for -d. Scripts parse some of its lines, such as `Subscribed (mid: 1): 0`.
type debugLog struct {
	mu         sync.Mutex
	out        *output
	id         string // client identifier
	subscriber bool
	// last is the last packet identifier. The tools also number QoS 0 messages.
	last uint16
}

func (d *debugLog) packet(e client.PacketEvent) {
	d.mu.Lock()
	defer d.mu.Unlock()
	p, _, err := packet.Parse(e.Bytes, 0, e.Version)
	if err != nil || p == nil {
		return
	}
	if e.Sent {
		d.sent(p)
	} else {
		d.received(p, e.Version)
	}
}

func (d *debugLog) printf(format string, args ...any) {
	fmt.Fprintf(phrase.Escaping(d.out), "Client %s "+format+"\n", append([]any{d.id}, args...)...)
}

func (d *debugLog) sent(p packet.Packet) {
	switch p := p.(type) {
	case *packet.Publish:
		d.last++
		if p.ID != 0 {
			d.last = p.ID
		}
		d.printf("sending PUBLISH (%s)", describe(p, d.last))
	case *packet.Subscribe:
		d.last = p.ID
		for _, f := range p.Filters {
			d.printf("sending SUBSCRIBE (Mid: %d, Topic: %s, QoS: %d, Options: 0x%02x)", p.ID, f.Filter,
				byte(f.Options&3), byte(f.Options&^3))
		}
	case *packet.Unsubscribe:
		d.last = p.ID
		for _, f := range p.Filters {
			d.printf("sending UNSUBSCRIBE (Mid: %d, Topic: %s)", p.ID, f)
		}
	case *packet.Ack:
		switch p.Kind {
		case packet.PUBACK, packet.PUBREC:
			d.printf("sending %s (m%d, rc%d)", p.Kind, p.ID, p.Code)
		default:
			d.printf("sending %s (m%d)", p.Kind, p.ID)
		}
	default:
		d.printf("sending %s", p.Type())
	}
}

func (d *debugLog) received(p packet.Packet, v packet.Version) {
	switch p := p.(type) {
	case *packet.Connack:
		d.id = cmp.Or(p.AssignedClientID, d.id)
		code := byte(p.Code)
		if old, ok := p.Code.ReturnCode(); ok && v < packet.V5 {
			code = old
		}
		d.printf("received CONNACK (%d)", code)
	case *packet.Publish:
		d.printf("received PUBLISH (%s)", describe(p, p.ID))
	case *packet.Suback:
		d.printf("received SUBACK")
		if d.subscriber {
			var codes []string
			for _, c := range p.Codes {
				codes = append(codes, fmt.Sprint(byte(c)))
			}
			fmt.Fprintf(d.out, "Subscribed (mid: %d): %s\n", p.ID, strings.Join(codes, ", "))
		}
	case *packet.Ack:
		switch p.Kind {
		case packet.PUBACK, packet.PUBCOMP:
			d.printf("received %s (Mid: %d, RC:%d)", p.Kind, p.ID, p.Code)
		default:
			d.printf("received %s (Mid: %d)", p.Kind, p.ID)
		}
	case *packet.Disconnect:
		d.printf("received DISCONNECT (%d)", p.Code)
	default:
		d.printf("received %s", p.Type())
	}
}

func describe(p *packet.Publish, id uint16) string {
	flag := map[bool]int{true: 1}
	return fmt.Sprintf("d%d, q%d, r%d, m%d, '%s', ... (%d bytes)", flag[p.Dup()], p.QoS(), flag[p.Retain()], id,
		p.Topic(), len(p.Payload()))
}
