package inspect

import (
	"fmt"

	"github.com/myelin-mqtt/myelin/internal/wire"
	"github.com/myelin-mqtt/myelin/internal/wire/dissect"
	"github.com/myelin-mqtt/myelin/packet"
)

// identifier returns the packet identifier, or 0.
func identifier(p packet.Packet) uint16 {
	switch p := p.(type) {
	case *packet.Publish:
		return p.ID
	case *packet.Ack:
		return p.ID
	case *packet.Subscribe:
		return p.ID
	case *packet.Suback:
		return p.ID
	case *packet.Unsubscribe:
		return p.ID
	case *packet.Unsuback:
		return p.ID
	}
	return 0
}

// filters returns the topic filters of a SUBSCRIBE or UNSUBSCRIBE.
func filters(p packet.Packet) (all []string) {
	switch p := p.(type) {
	case *packet.Subscribe:
		for _, f := range p.Filters {
			all = append(all, f.Filter)
		}
	case *packet.Unsubscribe:
		return p.Filters
	}
	return all
}

// reasons returns the reason codes of a packet. Return codes of older versions are converted.
func reasons(p packet.Packet) []packet.Reason {
	switch p := p.(type) {
	case *packet.Connack:
		return []packet.Reason{p.Code}
	case *packet.Ack:
		return []packet.Reason{p.Code}
	case *packet.Suback:
		return p.Codes
	case *packet.Unsuback:
		return p.Codes
	case *packet.Disconnect:
		return []packet.Reason{p.Code}
	case *packet.Auth:
		return []packet.Reason{p.Code}
	}
	return nil
}

// codeOnWire returns the name of a reason code, followed by the numeric value that was actually sent. That value can
// differ from r, because a CONNACK before MQTT 5.0 uses return codes, which are numbered differently.
func codeOnWire(x *wire.Packet, r packet.Reason) string {
	if x.Type() != packet.CONNACK || x.Version >= packet.V5 || !r.Failed() {
		return r.String()
	}
	return fmt.Sprintf("%s (return code %d)", dissect.ReasonName(r, packet.CONNACK), x.Bytes[len(x.Bytes)-1])
}
