package recorder

import (
	"net/netip"
	"slices"
	"time"
)

// Invented is a capture that a test writes segment by segment. The zero value is empty.
type Invented struct {
	Frames []Frame

	elapsed time.Duration
	conns   uint16
}

// Wait lets time pass. Besides, each frame takes two milliseconds.
func (v *Invented) Wait(d time.Duration) { v.elapsed += d }

// Conn is a connection in an invented capture.
type Conn struct {
	in *Invented
	s  stream
}

// The sides of a Conn.
const (
	Client = 0
	Server = 1
)

// Join returns a connection from an address to a port of 192.0.2.1, without a handshake.
func (v *Invented) Join(client string, port uint16) *Conn {
	v.conns++
	return &Conn{v, stream{ends: [2]netip.AddrPort{
		netip.AddrPortFrom(netip.MustParseAddr(client), 50_000+v.conns), netip.AddrPortFrom(netip.MustParseAddr("192.0.2.1"), port),
	}}}
}

// Open returns a connection with its handshake.
func (v *Invented) Open(client string, port uint16) *Conn {
	return v.Join(client, port).SYN(Client).SYN(Server).add(Client, ack, nil)
}

func (c *Conn) add(from int, flags byte, payload []byte) *Conn {
	c.in.Wait(2 * time.Millisecond)
	c.in.Frames = append(c.in.Frames, c.s.frame(time.Unix(1_700_000_000, 0).Add(c.in.elapsed), from, flags, payload))
	return c
}

// SYN adds the first segment of a side, or repeats it.
func (c *Conn) SYN(from int) *Conn {
	c.s.next[from] = 1000
	return c.add(from, syn|byte(from)*ack, nil)
}

// Send adds data in segments of up to 1448 bytes, each with its acknowledgement.
func (c *Conn) Send(from int, b []byte) *Conn {
	for part := range slices.Chunk(b, 1448) {
		c.add(from, psh|ack, part).add(1-from, ack, nil)
	}
	return c
}

// Lose lets a side send n bytes that the capture lacks.
func (c *Conn) Lose(from, n int) *Conn {
	c.s.next[from] += uint32(n)
	return c.add(1-from, ack, nil)
}

// FIN adds the FIN of a side.
func (c *Conn) FIN(from int) *Conn { return c.add(from, fin|ack, nil) }

// Close adds the FIN of a side, and then that of the other one.
func (c *Conn) Close(from int) *Conn { return c.FIN(from).FIN(1 - from) }

// Unreachable adds the ICMP message "destination unreachable" with a code, which quotes the last frame.
func (c *Conn) Unreachable(code byte) *Conn {
	quoted := c.in.Frames[len(c.in.Frames)-1].Data[:28]
	c.add(Server, 0, make([]byte, 16)) // of the same length
	f := &c.in.Frames[len(c.in.Frames)-1]
	f.Data[9] = 1
	f.Payload = 0
	f.Data = append(append(f.Data[:20], 3, code, 0, 0, 0, 0, 0, 0), quoted...)
	return c
}

// Reset adds an RST.
func (c *Conn) Reset(from int) *Conn { return c.add(from, rst|ack, nil) }
