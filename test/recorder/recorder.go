// Package recorder makes captures for tests, without privileges: a relay notes what a client and a server send, and
// Frames puts it into IP packets, as a network would carry them.
package recorder

import (
	"encoding/binary"
	"io"
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"
)

// Recorder is a relay between clients and a server.
type Recorder struct {
	// Addr is where clients connect.
	Addr string

	mu     sync.Mutex // guards chunks
	chunks []chunk
}

// chunk is the data of one read, or the end of a stream.
type chunk struct {
	conn       int // from 0
	client     netip.AddrPort
	fromClient bool
	at         time.Time
	data       []byte // nil at the end
}

// Start begins to relay to a server, until the test ends.
func Start(t testing.TB, server string) *Recorder {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	r := &Recorder{Addr: l.Addr().String()}
	var wg sync.WaitGroup
	var open []net.Conn
	wg.Go(func() {
		for n := 0; ; n++ {
			c, err := l.Accept()
			if err != nil {
				return
			}
			s, err := net.Dial("tcp", server)
			if err != nil {
				t.Error(err)
				_ = c.Close()
				return
			}
			r.mu.Lock()
			open = append(open, c, s)
			r.mu.Unlock()
			from := c.RemoteAddr().(*net.TCPAddr).AddrPort()
			wg.Go(func() { r.relay(s, c, chunk{conn: n, client: from, fromClient: true}) })
			wg.Go(func() { r.relay(c, s, chunk{conn: n, client: from}) })
		}
	})
	t.Cleanup(func() {
		_ = l.Close()
		r.mu.Lock()
		for _, c := range open {
			_ = c.Close()
		}
		r.mu.Unlock()
		wg.Wait()
	})
	return r
}

func (r *Recorder) relay(to, from net.Conn, c chunk) {
	b := make([]byte, 64<<10)
	for {
		n, err := from.Read(b)
		c.at = time.Now()
		c.data = append([]byte(nil), b[:n]...)
		if n > 0 {
			r.note(c)
			_, _ = to.Write(c.data) // the reader of the other side sees an error, too
		}
		if err != nil {
			c.data = nil
			r.note(c)
			if half, ok := to.(*net.TCPConn); ok && err == io.EOF {
				_ = half.CloseWrite()
			} else {
				_ = to.Close()
			}
			return
		}
	}
}

func (r *Recorder) note(c chunk) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.chunks = append(r.chunks, c)
}

// Await waits until both sides of n connections have ended.
func (r *Recorder) Await(t testing.TB, n int) {
	t.Helper()
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(time.Millisecond) {
		ended := 0
		r.mu.Lock()
		for _, c := range r.chunks {
			if c.data == nil {
				ended++
			}
		}
		r.mu.Unlock()
		if ended >= 2*n {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%d ends of %d connections after 30 s", ended, n)
		}
	}
}

// Frame is an IPv4 packet.
type Frame struct {
	Time       time.Time
	FromClient bool
	Payload    int // bytes of TCP's payload
	Data       []byte
}

// Options says how the frames look.
type Options struct {
	Port    uint16 // of the server; 0 means 1883
	Segment int    // the largest payload of a frame; 0 means 1448
}

// stream is the state of a recorded connection.
type stream struct {
	ends [2]netip.AddrPort // client and server
	next [2]uint32
}

// Frames returns everything so far as frames.
func (r *Recorder) Frames(o Options) (all []Frame) {
	if o.Port == 0 {
		o.Port = 1883
	}
	if o.Segment == 0 {
		o.Segment = 1448
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	streams := map[int]*stream{}
	for _, c := range r.chunks {
		s := streams[c.conn]
		if s == nil {
			s = &stream{
				ends: [2]netip.AddrPort{c.client, netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), o.Port)},
				next: [2]uint32{0xFFFFFF00, 77}, // the first one wraps around soon
			}
			streams[c.conn] = s
			all = append(all, s.frame(c.at, 0, syn, nil), s.frame(c.at, 1, syn|ack, nil), s.frame(c.at, 0, ack, nil))
		}
		from := 1
		if c.fromClient {
			from = 0
		}
		if c.data == nil {
			all = append(all, s.frame(c.at, from, fin|ack, nil))
		}
		for b := c.data; len(b) > 0; {
			n := min(len(b), o.Segment)
			all = append(all, s.frame(c.at, from, psh|ack, b[:n]), s.frame(c.at, 1-from, ack, nil))
			b = b[n:]
		}
	}
	return all
}

// Flags of TCP.
const (
	fin = 1
	syn = 2
	rst = 4
	psh = 8
	ack = 16
)

func (s *stream) frame(at time.Time, from int, flags byte, payload []byte) Frame {
	b := make([]byte, 40, 40+len(payload))
	b[0] = 0x45
	b[8] = 64
	b[9] = 6
	binary.BigEndian.PutUint16(b[2:], uint16(40+len(payload)))
	copy(b[12:], s.ends[from].Addr().AsSlice())
	copy(b[16:], s.ends[1-from].Addr().AsSlice())
	binary.BigEndian.PutUint16(b[20:], s.ends[from].Port())
	binary.BigEndian.PutUint16(b[22:], s.ends[1-from].Port())
	binary.BigEndian.PutUint32(b[24:], s.next[from])
	if flags&ack != 0 {
		binary.BigEndian.PutUint32(b[28:], s.next[1-from])
	}
	b[32] = 5 << 4
	b[33] = flags
	b[34] = 0xFF
	s.next[from] += uint32(len(payload))
	if flags&(syn|fin) != 0 {
		s.next[from]++
	}
	return Frame{Time: at, FromClient: from == 0, Payload: len(payload), Data: append(b, payload...)}
}

// Pcap returns a capture file with the frames.
func Pcap(frames []Frame) []byte {
	var b []byte
	u32 := func(v ...uint32) {
		for _, x := range v {
			b = binary.LittleEndian.AppendUint32(b, x)
		}
	}
	u32(0xA1B23C4D, 4<<16|2, 0, 0, 262144, 101) // nanoseconds, version 2.4, raw IP
	for _, f := range frames {
		u32(uint32(f.Time.Unix()), uint32(f.Time.Nanosecond()), uint32(len(f.Data)), uint32(len(f.Data)))
		b = append(b, f.Data...)
	}
	return b
}
