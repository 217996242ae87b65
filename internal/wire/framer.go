package wire

import (
	"math"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

const (
	// maxKept is the maximum number of bytes kept of one packet. Longer packets are truncated.
	maxKept = 16 << 20
	// maxMemory limits the total size of the incomplete packets in all conversations. Above this limit, packets are
	// truncated after shortKept bytes.
	maxMemory = 256 << 20
	shortKept = 4 << 10

	maxHeader   = 5 // bytes of a fixed header
	unknownSize = math.MaxInt
)

// memory counts the bytes of incomplete packets.
type memory struct{ used int }

// share returns how many bytes one stream may buffer. The limit is normally n. It drops to shortKept while all streams
// together use more than maxMemory.
func (m *memory) share(n int) int {
	if m.used > maxMemory {
		return shortKept
	}
	return n
}

// framer splits the byte stream of one side into packets. It is in one of three states. Normally it collects the next
// packet in framer.buf. While framer.rest is positive, it discards the tail of a truncated packet. While framer.lost is
// set, it searches for a packet boundary.
type framer struct {
	buf        []byte    // the beginning of an incomplete packet
	size       int       // of that packet, if its end is not kept; otherwise 0
	rest       int       // bytes that are to come and not kept
	lost       bool      // the position in the stream is unknown
	search     search    // for the next packet, while lost is set
	counted    int       // bytes in memory.used
	at         time.Time // of the last bytes
	aliases    map[uint16]string
	aliasBytes int // bytes of the topics in aliases
}

// count updates m with the number of bytes that f currently buffers.
func (f *framer) count(m *memory) {
	n := len(f.buf) + f.search.size()
	m.used += n - f.counted
	f.counted = n
}

// packets processes the next bytes of MQTT.
func (c *Conversation) packets(end int, at time.Time, b []byte) {
	f := &c.streams[end]
	for boundary := true; len(b) > 0; boundary = false {
		f.at = at
		if f.lost {
			c.widenGap(end, at)
			b = c.find(end, at, b, boundary)
		} else {
			b = c.split(end, at, b)
		}
	}
	f.count(c.memory)
}

// split divides b into packets and delivers them. The stream's packet boundaries must be known. split stops early after
// a malformed header, or after skipping the tail of a truncated packet. It then returns the unprocessed part of b.
func (c *Conversation) split(end int, at time.Time, b []byte) (rest []byte) {
	f := &c.streams[end]
	if f.rest > 0 {
		n := min(f.rest, len(b))
		c.countUndecoded(restOfCut, n)
		f.rest -= n
		if f.rest == 0 {
			c.cutPacket(end, 0)
		}
		return b[n:]
	}
	held := len(f.buf) > 0
	if held {
		b = append(f.buf, b...)
		f.buf = nil
	}
	for len(b) > 0 {
		n, ok := c.next(end, at, b)
		if !ok {
			if n, _ = frameSize(b); n == 0 || n > len(b) {
				n = min(len(b), maxHeader)
			}
			c.malformed(end, at, b[:n])
			f.lost = true
			return b[n:]
		}
		if n == 0 {
			break
		}
		b = b[n:]
		held = false
	}
	f.buf = b
	if !held { // otherwise it is long, and was copied already
		f.buf = append([]byte(nil), b...)
	}
	if size, _ := frameSize(b); len(b) >= c.memory.share(maxKept) {
		f.size = size
		f.rest = size - len(b)
	}
	return nil
}

// next processes the packet at the start of b. It returns how many bytes it has used, or 0 if the packet is incomplete.
// ok is false if the fixed header is malformed.
func (c *Conversation) next(end int, at time.Time, b []byte) (used int, ok bool) {
	skip := 0
	n, hdr, err := packet.Frame(b, 0)
	if err != nil && c.Version < packet.V5 {
		skip, n, hdr, err = packet.FrameLenient(b, 0)
	}
	if err != nil {
		return 0, false
	}
	c.countUndecoded(padding, skip)
	if n > 0 {
		c.packet(end, at, b[skip:skip+n:skip+n], hdr, n, 0)
	}
	return skip + n, true
}

// skip handles a gap of n bytes in a stream. If n is unknownSize, skip delivers everything that is buffered.
func (c *Conversation) skip(end, n int) {
	f := &c.streams[end]
	defer f.count(c.memory)
	for len(f.search.candidates) > 0 {
		c.decide(end)
	}
	if size, _ := frameSize(f.buf); size > 0 && f.rest == 0 {
		f.size = size
		f.rest = size - len(f.buf)
	}
	if f.rest == 0 {
		c.countUndecoded(noPacket, len(f.buf)) // a part of a fixed header
		f.buf = nil
		f.lost = true
		return
	}
	unseen := 0
	if n == unknownSize {
		unseen = f.rest
	}
	f.lost = n > f.rest
	if f.rest = max(f.rest-n, 0); f.rest == 0 {
		c.cutPacket(end, unseen)
	}
}

// cutPacket delivers the buffered beginning of a truncated packet. unseen is the value for Packet.Unseen.
func (c *Conversation) cutPacket(end, unseen int) {
	f := &c.streams[end]
	b := f.buf
	size := f.size
	f.buf = nil
	f.size = 0
	_, hdr := frameSize(b)
	c.packet(end, f.at, b, hdr, size, unseen)
}
