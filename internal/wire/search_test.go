package wire

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/transport/ws"
	"github.com/myelin-mqtt/myelin/packet"
)

// payloadOf returns random bytes, zeros, JSON, or numbers that look like short packets.
func payloadOf(r *rand.Rand, kind, size int) []byte {
	b := make([]byte, size)
	switch kind {
	case 0:
		for i := range b {
			b[i] = byte(r.Uint32())
		}
	case 2:
		for b = b[:0]; len(b) < size; {
			b = fmt.Appendf(b, "{\"größe\":%d,\n\t\"at\":\"0:%d\"}", r.Int(), r.IntN(99))
		}
	case 3:
		b = append(bytes.Repeat([]byte{0xC0, 0}, size/2), 0)
	}
	return b
}

// sent is a packet in a stream.
type sent struct {
	from, to int // with its frame, if any
	bytes    []byte
}

// traffic returns a stream of the client with messages and acknowledgements.
func traffic(r *rand.Rand, v packet.Version, kind int, web bool) (stream []byte, all []sent) {
	for i := range 150 {
		m := &packet.Message{Topic: fmt.Sprint("t/", i), Payload: payloadOf(r, kind, r.IntN([]int{20, 300, 300, 4000}[r.IntN(4)]))}
		b := packet.AppendMessage(nil, m, v, packet.PublishOpts{QoS: packet.QoS(r.IntN(3)), ID: uint16(i + 1)})
		if r.IntN(5) == 0 {
			b = packet.AppendAck(nil, packet.PUBACK, v, uint16(i+1), 0)
		}
		from := len(stream)
		if web { // with a mask from r
			mask := []byte{byte(r.Uint32()), byte(r.Uint32()), byte(r.Uint32()), byte(r.Uint32())}
			stream = ws.AppendHeader(stream, len(b))
			stream[from+1] |= 0x80
			stream = append(stream, mask...)
			for i, c := range b {
				stream = append(stream, c^mask[i%4])
			}
		} else {
			stream = append(stream, b...)
		}
		all = append(all, sent{from, len(stream), b})
	}
	return stream, all
}

func undecoded(c *Conversation) (sum int) {
	for _, n := range c.Undecoded {
		sum += int(n)
	}
	return sum
}

// TestSearch: in a capture that begins anywhere and lacks segments, each byte is shown or counted, each packet that is
// shown was sent, and few of those that were captured whole are missing.
func TestSearch(t *testing.T) {
	seeds := []uint64{1517, 3719, 5333} // their masks look like headers of frames
	for seed := range uint64(160) {
		seeds = append(seeds, seed)
	}
	for _, seed := range seeds {
		r := rand.New(rand.NewPCG(seed, 0))
		v := []packet.Version{packet.V311, packet.V5}[r.IntN(2)]
		web := seed%8 >= 4
		stream, all := traffic(r, v, int(seed%4), web)
		shown := 0
		found := 0
		next := 0
		c := NewConversation(&Options{Version: v, Packet: func(p *Packet) {
			i := slices.IndexFunc(all[next:], func(s sent) bool { return len(s.bytes) == p.Size && bytes.HasPrefix(s.bytes, p.Bytes) })
			if i < 0 || p.Fault != nil {
				t.Fatalf("seed %d: the packet %.20x of %d bytes was not sent", seed, p.Bytes, p.Size)
			}
			shown += len(p.Bytes)
			next = next + i + 1
			if len(p.Bytes) == p.Size {
				found++
			}
		}}, netip.AddrPort{}, netip.AddrPort{})
		c.midway = true
		captured := 0
		gaps := 1
		at := r.IntN(2000)
		whole := slices.DeleteFunc(slices.Clone(all), func(s sent) bool { return s.from < at })
		for segment := range slices.Chunk(stream[at:], []int{536, 1448, 9000}[r.IntN(3)]) {
			if r.IntN(15) == 0 {
				c.gap(0, time.Time{}, len(segment))
				whole = slices.DeleteFunc(whole, func(s sent) bool { return s.to > at && s.from < at+len(segment) })
				gaps++
			} else {
				c.Feed(true, time.Time{}, bytes.Clone(segment))
				captured += len(segment)
			}
			at += len(segment)
		}
		c.Close(time.Time{})
		// The headers of frames are neither shown nor counted.
		if headers := captured - shown - undecoded(c); headers < 0 || headers > 8*len(all) || (!web && headers != 0) {
			t.Errorf("seed %d: %d bytes were captured, %d shown, and %v undecoded", seed, captured, shown, c.Undecoded)
		}
		if found < len(whole)-gaps || c.memory.used != 0 {
			t.Errorf("seed %d: %d of %d packets after %d gaps; %d bytes stay in memory", seed, found, len(whole), gaps, c.memory.used)
		}
	}
}

// TestSearchKeepsTime: a packet that waits for the next one to confirm it keeps its own time.
func TestSearchKeepsTime(t *testing.T) {
	var times []int64
	c := NewConversation(&Options{Packet: func(p *Packet) { times = append(times, p.Time.Unix()) }}, netip.AddrPort{}, netip.AddrPort{})
	c.midway = true
	b := packet.AppendMessage(nil, &packet.Message{Topic: "a"}, packet.V311, packet.PublishOpts{})
	c.Feed(true, time.Unix(1, 0), slices.Concat([]byte("xyz"), b, b[:1]))
	c.Feed(true, time.Unix(2, 0), b[1:])
	if !slices.Equal(times, []int64{1, 2}) {
		t.Errorf("the packets have the times %v, want 1 and 2", times)
	}
}

// hostile are patterns that keep a search busy: beginnings of huge packets, and short chains that break.
var hostile = []string{
	"\x30\xFF\xFF\xFF\x7F\x00\x01a", "\x30\xFF\x7F\x00\x00\xFF\x03", "\xC0\x00", "\x90\x7F", "\x30\x03\x00\x01a\x00", "\x82\x00",
}

// TestSearchIsBounded: the bytes and places that a search examines again do not grow with the stream.
func TestSearchIsBounded(t *testing.T) {
	for _, pattern := range hostile {
		c := NewConversation(&Options{Packet: func(*Packet) {}}, netip.AddrPort{}, netip.AddrPort{})
		c.midway = true
		c.memory.used = maxMemory + 1 // other streams have taken it
		for range 50 {
			c.Feed(true, time.Time{}, append([]byte{0}, bytes.Repeat([]byte(pattern), 200)...))
			if s := &c.streams[0].search; len(s.candidates) > maxCandidates || s.size() > shortKept {
				t.Fatalf("%q: %d candidates and %d bytes wait", pattern, len(s.candidates), s.size())
			}
		}
	}
}

// BenchmarkSearch measures streams without packets.
func BenchmarkSearch(b *testing.B) {
	for _, pattern := range append(hostile, string(payloadOf(rand.New(rand.NewPCG(1, 0)), 0, 1400))) {
		b.Run(fmt.Sprintf("%.8x", pattern), func(b *testing.B) {
			c := NewConversation(&Options{Packet: func(*Packet) {}}, netip.AddrPort{}, netip.AddrPort{})
			c.midway = true
			segment := append([]byte{0}, bytes.Repeat([]byte(pattern), 1400/len(pattern))...)
			b.SetBytes(int64(len(segment)))
			for b.Loop() {
				c.Feed(true, time.Time{}, bytes.Clone(segment))
			}
		})
	}
}
