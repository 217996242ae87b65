package tap

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/wire"
	"github.com/myelin-mqtt/myelin/internal/wire/dissect"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// Choice selects the packets for a viewer. An empty field matches all packets.
type Choice struct {
	Client  string // client identifier
	User    string
	Address string // of the client, with or without a port, or a network such as 10.0.0.0/8
	Topic   string // topic filter, for messages, their acknowledgements, and subscriptions
	// Payloads shows the payloads of messages and wills. If it is false, they are replaced with asterisks.
	Payloads bool
	// Hide, if set, leaves out the clients with the identifiers that it accepts. It must take no lock.
	Hide func(clientID string) bool
}

// Check returns an error if no packet can match.
func (c *Choice) Check() error {
	if c.Topic != "" {
		if f, err := topic.ParseFilter(c.Topic); err != nil || f.Share != "" {
			return fmt.Errorf("topic: %.100q is not a topic filter", c.Topic)
		}
	}
	if c.Address == "" {
		return nil
	}
	_, noAddress := netip.ParseAddr(c.Address)
	_, noPort := netip.ParseAddrPort(c.Address)
	_, noNetwork := netip.ParsePrefix(c.Address)
	if noAddress != nil && noPort != nil && noNetwork != nil {
		return fmt.Errorf("address: %.100q is neither an address nor a network", c.Address)
	}
	return nil
}

func (c *Choice) wantsClient(who *broker.Client) bool {
	if c.Client != "" && c.Client != who.ID {
		return false
	}
	if c.Hide != nil && c.Hide(who.ID) {
		return false
	}
	if c.User != "" && c.User != who.Username {
		return false
	}
	return c.Address == "" || c.wantsAddress(who.Address)
}

func (c *Choice) wantsAddress(text string) bool {
	if text == c.Address {
		return true
	}
	from, err := netip.ParseAddrPort(text)
	if err != nil {
		return false // a Unix socket
	}
	if a, err := netip.ParseAddr(c.Address); err == nil {
		return a.Unmap() == from.Addr().Unmap()
	}
	network, err := netip.ParsePrefix(c.Address)
	return err == nil && network.Contains(from.Addr().Unmap())
}

// wantsPacket reports whether a packet concerns the selected topics. It records the packet identifiers of selected
// messages, so that their acknowledgements are selected too.
func (c *Choice) wantsPacket(conn *connection, e *broker.TapEvent) bool {
	if c.Topic == "" {
		return true
	}
	b := e.Head
	hdr := headerSize(b)
	if hdr == 0 {
		return false
	}
	side := sideOf(e)
	v := conn.client.Version
	switch typ := packet.FrameType(b); typ {
	case packet.PUBLISH:
		if !topic.Match(c.Topic, string(e.Topic)) {
			return false
		}
		if id := publishID(b, hdr); id != 0 {
			if conn.ids[side] == nil {
				conn.ids[side] = map[uint16]bool{}
			}
			conn.ids[side][id] = true
		}
		return true
	case packet.PUBACK, packet.PUBREC, packet.PUBREL, packet.PUBCOMP:
		id, code, err := packet.ParseAck(b, hdr, v)
		if typ != packet.PUBREL { // PUBACK, PUBREC and PUBCOMP come from the receiver of the message
			side = 1 - side
		}
		if err != nil || !conn.ids[side][id] {
			return false
		}
		if typ == packet.PUBACK || typ == packet.PUBCOMP || code.Failed() {
			delete(conn.ids[side], id)
		}
		return true
	case packet.SUBSCRIBE:
		var p packet.Subscribe
		return p.Parse(b, hdr, v) == nil && slices.ContainsFunc(p.Filters, func(f packet.Subscription) bool { return c.overlaps(f.Filter) })
	case packet.UNSUBSCRIBE:
		var p packet.Unsubscribe
		return p.Parse(b, hdr, v) == nil && slices.ContainsFunc(p.Filters, c.overlaps)
	}
	return false
}

// overlaps reports whether a subscription may match a topic of the choice.
func (c *Choice) overlaps(filter string) bool {
	f, err := topic.ParseFilter(filter)
	return err == nil && overlap(f.Filter, c.Topic)
}

// overlap reports whether a topic can match both filters.
func overlap(a, b string) bool {
	return (a[0] == '$') == (b[0] == '$') && topic.Overlap(a, b) // [MQTT-4.7.2-1]
}

// headerSize returns the size of the fixed header, or 0 if the packet is shorter than that.
func headerSize(b []byte) int {
	for i := 1; i < min(len(b), 5); i++ {
		if b[i] < 0x80 {
			return i + 1
		}
	}
	return 0
}

// publishID returns the packet identifier of a PUBLISH. It is 0 with QoS 0, and if the packet is malformed.
func publishID(b []byte, hdr int) uint16 {
	if hdr == 0 || b[0]&6 == 0 || len(b) < hdr+2 {
		return 0
	}
	at := hdr + 2 + int(b[hdr])<<8 + int(b[hdr+1])
	if len(b) < at+2 {
		return 0
	}
	return uint16(b[at])<<8 | uint16(b[at+1])
}

// sideOf returns 0 for a packet from the client, and 1 for one from the broker.
func sideOf(e *broker.TapEvent) int { return wire.SideOf(e.Kind == broker.PacketReceived) }

// copy returns the packet without passwords, tokens, and unwanted payloads.
func (c *Choice) copy(e *broker.TapEvent) []byte {
	if e.Client.ID == "" && len(e.Head) > 0 && !dissect.MayHoldSecrets(packet.FrameType(e.Head)) {
		return bytes.Clone(e.Head[:min(len(e.Head), 5)]) // not a client of MQTT: it may be HTTP, with a token
	}
	b := slices.Concat(e.Head, e.Payload)
	dissect.Redact(b, e.Client.Version)
	if !c.Payloads {
		hidePayloads(b, e.Client.Version)
	}
	return b
}

// withTopic returns the packet b with its topic filled in, if b uses a topic alias whose definition the viewer has not
// seen. Otherwise it returns b unchanged.
func (c *connection) withTopic(e *broker.TapEvent, b []byte) []byte {
	if len(e.Topic) == 0 || e.Client.Version < packet.V5 {
		return b
	}
	_, hdr, err := packet.Frame(b, 0)
	var p packet.Publish
	if err != nil || p.Parse(b, hdr, e.Client.Version) != nil || p.Alias == 0 {
		return b
	}
	known := &c.aliases[sideOf(e)]
	switch {
	case len(p.Topic()) > 0:
		if *known == nil {
			*known = map[uint16]string{}
		}
		(*known)[p.Alias] = string(e.Topic)
		return b
	case (*known)[p.Alias] == string(e.Topic):
		return b
	}
	p.SetTopic(slices.Clone(e.Topic))
	return p.Append(nil, e.Client.Version)
}
