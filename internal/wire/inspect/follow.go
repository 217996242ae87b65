package inspect

import (
	"net/netip"

	"github.com/myelin-mqtt/myelin/internal/wire"
	"github.com/myelin-mqtt/myelin/packet"
)

// maxHeld is the maximum number of packets that are buffered for a conversation whose client identifier is not known
// yet.
const maxHeld = 16

// Follower passes on the packets of one client, over all its connections.
type Follower struct {
	// Client is a client identifier, or the address of a client with or without its port.
	Client string
	// Next gets the packets.
	Next func(*wire.Packet) error

	held map[*wire.Conversation][]*wire.Packet
}

// Packet processes the next packet.
func (f *Follower) Packet(x *wire.Packet) error {
	c := x.Conversation
	if !f.Follows(c) {
		// The server may assign the identifier in its CONNACK.
		if c.ID == "" && (x.Type() == packet.CONNECT || f.held[c] != nil) && len(f.held[c]) < maxHeld {
			if f.held == nil {
				f.held = map[*wire.Conversation][]*wire.Packet{}
			}
			f.held[c] = append(f.held[c], x.Keep())
		} else {
			delete(f.held, c)
		}
		return nil
	}
	for _, before := range f.held[c] {
		if err := f.Next(before); err != nil {
			return err
		}
	}
	delete(f.held, c)
	return f.Next(x)
}

// Follows reports whether a conversation belongs to the client that f follows.
func (f *Follower) Follows(c *wire.Conversation) bool {
	matches := func(a netip.AddrPort) bool {
		return a.IsValid() && (f.Client == a.String() || f.Client == a.Addr().String())
	}
	return f.Client == c.ID || matches(c.Client) || matches(c.Proxied)
}

// End forgets a conversation.
func (f *Follower) End(c *wire.Conversation) { delete(f.held, c) }
