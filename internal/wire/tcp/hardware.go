package tcp

import (
	"net"
	"slices"
)

// MAC is a hardware address. It is zero if a frame has none.
type MAC [6]byte

func (m MAC) String() string { return net.HardwareAddr(m[:]).String() }

// Stranger describes a TCP reset that has a peer's IP address, but a hardware address that this peer has not used
// before.
type Stranger struct {
	Sender MAC // of the reset
	Usual  MAC // of the first segment of that end
}

// maxSenders limits the hardware addresses that are recorded for one end of a connection. An end has several addresses
// if its frames are captured on both sides of a router, or take several routes. Once the limit is reached, a reset from
// an unrecorded address is no longer reported as a Stranger.
const maxSenders = 4

// noteSender records the hardware address of a segment's sender. It sets c.Stranger if the segment is a reset from a
// new address.
func (c *Conn) noteSender(from int, s Segment) {
	h := &c.halves[from]
	if s.Sender == (MAC{}) || len(h.senders) == maxSenders || slices.Contains(h.senders, s.Sender) {
		return
	}
	if s.RST && c.By < 0 && len(h.senders) > 0 {
		c.Stranger = &Stranger{Sender: s.Sender, Usual: h.senders[0]}
	}
	h.senders = append(h.senders, s.Sender)
}

// senderAt records the sender's hardware address, which is at the given offset in the header. A tunnelled frame may
// have several such headers, and the innermost one wins.
func (d *Decoder) senderAt(at int, header []byte) {
	if len(header) >= at+len(d.sender) {
		d.sender = MAC(header[at:])
	}
}
