package wire

import (
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// FeedPacket processes a packet, for a program that does not see the bytes below it. The end of the packet may be
// missing. A conversation gets either packets or bytes. It may change b.
func (c *Conversation) FeedPacket(fromClient bool, at time.Time, b []byte) {
	c.decided = true
	end := c.client
	if !fromClient {
		end = 1 - end
	}
	if _, _, err := packet.Frame(b, 0); err == nil && packet.FrameSize(b) > len(b) {
		size, hdr := frameSize(b)
		c.packet(end, at, b, hdr, size)
		return
	}
	c.packets(end, at, b)
}
