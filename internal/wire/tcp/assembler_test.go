package tcp

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/myelin-mqtt/myelin/test/need"
)

var (
	client = netip.MustParseAddrPort("192.0.2.7:1000")
	server = netip.MustParseAddrPort("192.0.2.1:1883")
	start  = time.Unix(1_700_000_000, 0)
)

// log is a Handler that records its calls.
type log struct {
	data   [2][]byte
	events []string
	ends   []End
	conns  []*Conn
}

func (l *log) Data(_ *Conn, from int, _ time.Time, b []byte) {
	l.data[from] = append(l.data[from], b...)
	l.events = append(l.events, fmt.Sprintf("%d %s", from, b))
}

func (l *log) Gap(_ *Conn, from int, _ time.Time, n int) {
	l.data[from] = append(l.data[from], strings.Repeat("?", n)...)
	l.events = append(l.events, fmt.Sprintf("%d gap %d", from, n))
}

func (l *log) Closed(c *Conn, _ time.Time, end End) {
	l.ends = append(l.ends, end)
	l.conns = append(l.conns, c)
}

// up returns a segment of the client, and down one of the server.
func up(seq uint32, payload string) Segment {
	return Segment{From: client, To: server, Seq: seq, ACK: true, Payload: []byte(payload)}
}

func down(ack uint32) Segment {
	return Segment{From: server, To: client, Seq: 500, Ack: ack, ACK: true}
}

func opened(seq uint32) []Segment {
	return []Segment{
		{From: client, To: server, Seq: seq - 1, SYN: true}, {From: server, To: client, Seq: 499, Ack: seq, SYN: true, ACK: true},
		up(seq, ""),
	}
}

func with(s Segment, change func(*Segment)) Segment {
	change(&s)
	return s
}

func fin(s *Segment) { s.FIN = true }

func TestAssembler(t *testing.T) {
	acks := make([]Segment, holeSegments)
	for i := range acks {
		acks[i] = down(106)
	}
	for name, x := range map[string]struct {
		segments []Segment
		want     string
	}{
		"in order":         {append(opened(100), up(100, "abc"), up(103, "def")), "0 abc, 0 def"},
		"out of order":     {append(opened(100), up(103, "def"), up(100, "abc")), "0 abc, 0 def"},
		"sent again":       {append(opened(100), up(100, "abc"), up(100, "abcd"), up(102, "cde")), "0 abc, 0 d, 0 e"},
		"overlaps in wait": {append(opened(100), up(102, "cd"), up(101, "bcdef"), up(100, "ab")), "0 ab, 0 cdef"},
		"before the SYN":   {[]Segment{up(100, "abc"), up(103, "d")}, "0 abc, 0 d"},
		"a keep-alive":     {append(opened(100), up(100, "abc"), up(102, "x"), up(103, "d")), "0 abc, 0 d"},
		"not captured":     {slices.Concat(opened(100), []Segment{up(103, "def")}, acks), "0 gap 3, 0 def"},
		"cut by the limit": {
			append(opened(100), with(up(100, "ab"), func(s *Segment) { s.Missing = 2 }), up(104, "e")), "0 ab, 0 gap 2, 0 e",
		},
		"numbers wrap":      {append(opened(0xFFFFFFFE), up(1, "def"), up(0xFFFFFFFE, "abc")), "0 abc, 0 def"},
		"waits for the end": {append(opened(100), with(up(103, "d"), fin), up(100, "abc")), "0 abc, 0 d"},
	} {
		var l log
		a := NewAssembler(&l)
		for i, s := range x.segments {
			a.Add(s, start.Add(time.Duration(i)*2*time.Millisecond))
		}
		if got := strings.Join(l.events, ", "); got != x.want {
			t.Errorf("%s: %s, want %s", name, got, x.want)
		}
		a.Close(start)
		if len(l.ends) != 1 || a.held != 0 || len(a.conns) != 0 {
			t.Errorf("%s: ends %v, %d bytes held, %d connections", name, l.ends, a.held, len(a.conns))
		}
	}
}

// TestEnds: how a connection ends, and that ports can be used again.
func TestEnds(t *testing.T) {
	var l log
	a := NewAssembler(&l)
	add := func(all ...Segment) {
		for _, s := range all {
			a.Add(s, start)
		}
	}
	add(opened(100)...)
	add(with(up(100, "abc"), fin), with(down(104), fin), up(104, ""), up(100, "late"))
	add(opened(900)...)
	add(up(900, "x"), with(up(901, ""), func(s *Segment) { s.RST = true }))
	add(opened(2000)...)
	add(opened(3000)...) // the end of the one before was not captured
	a.Close(start)
	if want := []End{Finished, Reset, Reused, CaptureEnded}; !slices.Equal(l.ends, want) {
		t.Errorf("ends %v, want %v", l.ends, want)
	}
	if got := strings.Join(l.events, ", "); got != "0 abc, 0 x" {
		t.Errorf(`got the events %q, want "0 abc, 0 x"`, got)
	}
	add(opened(5000)...)
	add(with(up(5003, "lost"), fin), with(down(5008), fin), up(5008, ""))
	if len(a.ending) != 1 {
		t.Errorf("%d connections are ending", len(a.ending))
	}
	s := up(1, "another connection, later")
	s.From = server
	a.Add(s, start.Add(time.Minute))
	if n := len(l.ends); n != 5 || l.ends[4] != Finished || !strings.Contains(string(l.data[0]), "???lost") {
		t.Errorf("ends %v, data %q", l.ends, l.data[0])
	}
	a.Close(start)
	if c := l.conns[0]; c.Midway || c.Opened.IsZero() || c.Accepted.IsZero() || c.Ready.IsZero() || c.By != 0 {
		t.Errorf("got %+v, want a complete handshake and a close by end 0", c)
	}
}

// TestConnectionLimit checks that one connection too many ends the least recently used connection.
func TestConnectionLimit(t *testing.T) {
	need.Long(t)
	var l log
	a := NewAssembler(&l)
	address := func(i int) netip.AddrPort {
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte{192, 0, 2, byte(10 + i>>16)}), uint16(i))
	}
	send := func(i int) { a.Add(with(up(100, "x"), func(s *Segment) { s.From = address(i) }), start) }
	for i := range maxConns {
		send(i)
	}
	send(0)
	send(maxConns)
	if len(a.conns) != maxConns || !slices.Equal(l.ends, []End{CaptureEnded}) {
		t.Fatalf("%d connections are in memory and %d have ended, want %d and 1", len(a.conns), len(l.ends), maxConns)
	}
	if got := l.conns[0].Ends[0]; got != address(1) {
		t.Errorf("the connection from %v has ended, want %v", got, address(1))
	}
}

// TestHeldLimit checks the limit on the data behind holes.
func TestHeldLimit(t *testing.T) {
	var l log
	a := NewAssembler(&l)
	big := strings.Repeat("x", 60_000)
	for i := range 2000 {
		from := netip.AddrPortFrom(client.Addr(), uint16(i%50+1))
		s := up(uint32(1000+i/50*2*len(big)), big) // half of it is missing
		s.From = from
		a.Add(s, start)
		l.data = [2][]byte{}
		l.events = nil
		if a.held > maxHeld+len(big) {
			t.Fatalf("%d bytes are held", a.held)
		}
	}
}

// TestScan: SYNs without an answer take bounded memory, end after a while, and do not displace established connections.
func TestScan(t *testing.T) {
	var l log
	a := NewAssembler(&l)
	for _, s := range opened(100) {
		a.Add(s, start)
	}
	for i := range 2 * maxOpening {
		a.Add(Segment{From: netip.AddrPortFrom(client.Addr(), uint16(2000+i)), To: server, SYN: true}, start)
	}
	if len(a.conns) > maxOpening+2 {
		t.Errorf("%d connections are in memory", len(a.conns))
	}
	a.Add(up(100, "abc"), start.Add(openingTime))
	if len(l.ends) != 2*maxOpening || len(a.conns) != 1 || a.order.Front().Value.(*Conn).Midway {
		t.Errorf("%d connections have ended, %d are left", len(l.ends), len(a.conns))
	}
}

// TestAnyOrder: whatever the order and overlap of segments, the stream is the same.
func TestAnyOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.StringMatching(`[a-z]{1,60}`).Draw(t, "text")
		first := rapid.Uint32().Draw(t, "first")
		var segments []Segment
		covered := 0
		for covered < len(text) {
			from := rapid.IntRange(max(covered-5, 0), covered).Draw(t, "from")
			to := rapid.IntRange(covered+1, min(covered+12, len(text))).Draw(t, "to")
			segments = append(segments, up(first+uint32(from), text[from:to]))
			covered = to
		}
		segments = rapid.Permutation(segments).Draw(t, "order")
		var l log
		a := NewAssembler(&l)
		for _, s := range append(opened(first), segments...) {
			a.Add(s, start)
		}
		if string(l.data[0]) != text {
			t.Fatalf("got %q, want %q", l.data[0], text)
		}
	})
}

// FuzzAssembler feeds segments with any numbers and flags. Nothing stays in memory at the end.
func FuzzAssembler(f *testing.F) {
	f.Add([]byte("\x02\x00\x00\x01\x00\x05\x01\x04\x10\x03\x11\x05"))
	f.Fuzz(func(t *testing.T, b []byte) {
		var l log
		a := NewAssembler(&l)
		at := start
		for ; len(b) >= 4; b = b[4:] {
			s := up(uint32(int8(b[1])), strings.Repeat("x", int(b[2]%64)))
			s.Ack = uint32(int8(b[3]))
			s.Missing = int(b[2] >> 6)
			s.SYN = b[0]&1 != 0
			s.FIN = b[0]&2 != 0
			s.RST = b[0]&12 == 12
			s.ACK = b[0]&16 != 0
			if b[0]&32 != 0 {
				s.From, s.To = s.To, s.From
			}
			at = at.Add(time.Duration(b[0]>>6) * 300 * time.Millisecond)
			a.Add(s, at)
		}
		a.Close(at)
		if a.held != 0 || len(a.conns) != 0 || a.order.Len() != 0 || a.opening.Len() != 0 || a.old.Len() != 0 {
			t.Fatalf("%d bytes, %d connections stay", a.held, len(a.conns))
		}
	})
}
