package wire

import (
	"bytes"
	"slices"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/myelin-mqtt/myelin/packet"
)

// MQTT does not mark the beginning of a packet, so the search for a packet boundary adds up evidence. The unit is the
// bit: a pattern is worth n bits if random data matches it at about one in 2^n positions.
const (
	enough     = 34 // to accept packets that the bytes so far do not contradict
	certain    = 64 // to accept packets without a look at what follows
	atBoundary = 10 // for beginning or ending with a segment
	ofControl  = 14 // for a packet other than PUBLISH and CONNECT
)

// These limits bound the work that the search for a packet boundary does per byte of input.
const (
	maxChain      = 8       // packets that are examined from one place on
	maxCandidates = 16      // places that wait for more bytes
	maxWindow     = 1 << 20 // bytes that wait with them
	maxExamined   = 1 << 10 // bytes of a topic, or of another packet
	pieceCost     = 32      // bytes of a piece in memory
)

// firstBytes[b] is true if a valid packet can begin with the byte b.
var firstBytes = func() (valid [256]bool) {
	for i := range valid {
		_, _, err := packet.Frame([]byte{byte(i)}, 0)
		valid[i] = err == nil
	}
	return valid
}()

// search is the state of the search for a packet boundary, after a gap or a malformed header. A position is a byte
// offset from where the search started.
//
// Between calls, the slices candidates and pieces are sorted by position, and buf begins at the first candidate. All
// three slices are empty if there is no candidate.
type search struct {
	buf        []byte // from the first candidate on
	base       int    // position of buf in the bytes of this search
	pieces     []piece
	candidates []candidate
}

// piece is the part of buf that came with one segment.
type piece struct {
	end  int // position
	time time.Time
}

// candidate is a place where a packet may begin.
type candidate struct {
	at       int  // position
	boundary bool // a segment begins there
}

func (s *search) size() int { return len(s.buf) + pieceCost*len(s.pieces) }

// find continues the search for a packet boundary with b, the next bytes of the stream. On success it returns the part
// of b that the caller still has to split into packets. Otherwise it returns nil. The last argument says whether b
// starts at the beginning of a TCP segment.
func (c *Conversation) find(end int, at time.Time, b []byte, boundary bool) (rest []byte) {
	s := &c.streams[end].search
	old := len(s.buf)
	if old == 0 {
		*s = search{buf: b}
	} else {
		s.buf = append(s.buf, b...)
	}
	waiting := s.candidates
	s.candidates = s.candidates[:0]
	try := func(x candidate) bool {
		found, possible := chain(s.buf[x.at-s.base:], x.boundary, false)
		if possible && !found {
			if len(s.candidates) == maxCandidates {
				s.candidates = slices.Delete(s.candidates, 0, 1)
			}
			s.candidates = append(s.candidates, x)
		}
		return found
	}
	for _, x := range waiting {
		if try(x) {
			c.resume(end, x.at)
			return b
		}
	}
	for i := range b {
		if firstBytes[b[i]] && try(candidate{s.base + old + i, boundary && i == 0}) {
			c.countUndecoded(noPacket, old+i)
			*s = search{}
			c.streams[end].lost = false
			return b[i:]
		}
	}
	s.pieces = append(s.pieces, piece{s.base + len(s.buf), at})
	c.trim(end)
	if old == 0 {
		s.buf = bytes.Clone(s.buf)
	}
	for s.size() > c.memory.share(maxWindow) {
		c.decide(end)
	}
	return nil
}

// decide forces a decision on the earliest candidate for a packet boundary. It accepts or rejects the candidate without
// waiting for more bytes.
func (c *Conversation) decide(end int) {
	s := &c.streams[end].search
	x := s.candidates[0]
	if found, _ := chain(s.buf[x.at-s.base:], x.boundary, true); found {
		c.resume(end, x.at)
		return
	}
	s.candidates = s.candidates[1:]
	c.trim(end)
}

// trim drops the bytes before the first candidate.
func (c *Conversation) trim(end int) {
	s := &c.streams[end].search
	if len(s.candidates) == 0 {
		c.countUndecoded(noPacket, len(s.buf))
		*s = search{}
		return
	}
	n := s.candidates[0].at - s.base
	c.countUndecoded(noPacket, n)
	s.buf = s.buf[n:]
	s.base += n
	for s.pieces[0].end <= s.base {
		s.pieces = s.pieces[1:]
	}
}

// resume ends the search for a packet boundary, and decodes the buffered bytes starting at the given position. The
// bytes keep the capture times of the segments in which they arrived.
func (c *Conversation) resume(end, from int) {
	f := &c.streams[end]
	s := f.search
	f.search = search{}
	f.lost = false
	c.countUndecoded(noPacket, from-s.base)
	for _, p := range s.pieces {
		if p.end > from {
			c.packets(end, p.time, s.buf[from-s.base:p.end-s.base:p.end-s.base])
			from = p.end
		}
	}
}

// chain tests whether b begins with a sequence of MQTT packets. The first result is true if there is enough evidence.
// The second is false if the bytes rule out such a sequence.
//
// b must end where a TCP segment ends. The parameter boundary is true if b also starts where a segment starts. The
// parameter last is true if no more bytes will follow.
//
// A single packet in the middle of a segment is never enough evidence, because payloads and properties contain
// length-prefixed strings that look like a topic.
func chain(b []byte, boundary, last bool) (found, possible bool) {
	sum := 0
	packets := 0
	if boundary {
		sum = atBoundary
	}
	var before []byte
	for i := 0; len(b) > 0; i++ {
		bits, size, ok := evidence(b, boundary && i == 0)
		// The end of a payload may look like a short packet, and real ones would confirm it.
		alone := i == 1 && !boundary && sum == ofControl && b[0] != before[0]
		if !ok || i == maxChain || alone {
			return false, false
		}
		if bits > 0 && (bits != ofControl || !bytes.HasPrefix(b, before) || i == 0) { // payloads repeat themselves
			sum += bits
			packets++
		}
		if sum >= certain && packets > 1 {
			return true, true
		}
		if size == 0 || size > len(b) {
			return sum >= enough && (packets > 1 || boundary || last), true
		}
		before = b[:size]
		b = b[size:]
	}
	return sum+atBoundary >= enough, true
}

// evidence scores how much b looks like the beginning of a packet, in bits of evidence. It also returns the packet's
// size, or 0 if the size is not known yet. ok is false if no typical packet begins like b.
//
// Setting the parameter long lifts the size limit maxExamined, provided that b is exactly one valid packet.
func evidence(b []byte, long bool) (bits, size int, ok bool) {
	if _, _, err := packet.Frame(b, 0); err != nil {
		return 0, 0, false
	}
	size, hdr := frameSize(b)
	long = long && size == len(b)
	b = b[:min(size, len(b))]
	switch {
	case size == 0:
		return 0, 0, true
	case packet.FrameType(b) == packet.PUBLISH:
		bits, ok = topicEvidence(b, hdr, size)
		if !ok && long && valid(b, hdr) {
			return ofControl, size, true
		}
		return bits, size, ok
	case packet.FrameType(b) == packet.CONNECT && len(b) > hdr:
		return min(8*(len(b)-hdr), 48), size, startsWithConnect(b)
	case size > maxExamined && !long:
		return 0, 0, false
	case size > len(b):
		return 0, size, true
	}
	return ofControl, size, valid(b, hdr)
}

// topicEvidence returns how strongly b looks like the beginning of a PUBLISH, in bits. ok is false unless the topic is
// short and printable.
func topicEvidence(b []byte, hdr, size int) (bits int, ok bool) {
	start := hdr + 2
	if len(b) < start {
		return 0, size > start
	}
	end := start + int(b[hdr])<<8 + int(b[hdr+1])
	switch {
	case end > size || end-start > maxExamined:
		return 0, false
	case end == start: // it needs an alias
		if validIn(b[:min(len(b), maxExamined)], hdr, packet.V5) {
			return 30, true
		}
		return 0, len(b) < min(size, maxExamined)
	}
	bits = 10
	for topic := b[start:min(end, len(b))]; len(topic) > 0 && (end <= len(b) || utf8.FullRune(topic)); {
		r, n := utf8.DecodeRune(topic)
		if r == utf8.RuneError || r == '+' || r == '#' || unicode.IsControl(r) {
			return 0, false
		}
		topic = topic[n:]
	}
	if end <= len(b) {
		bits += 10
	}
	hasID := b[0]&6 != 0 // QoS 1 or 2
	zeroID := end+2 <= len(b) && b[end]|b[end+1] == 0
	if hasID && (end+2 > size || zeroID) {
		return 0, false
	}
	return bits + (min(end, len(b))-start)*3/2, true
}

// valid reports whether a packet is valid in any version.
func valid(b []byte, hdr int) bool { return validIn(b, hdr, packet.V311) || validIn(b, hdr, packet.V5) }
