package transport

import (
	"bufio"
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/test/wait"
)

// shortWrites is a driver whose sockets accept only a few bytes at a time.
type shortWrites struct {
	driver
	random *rand.Rand
}

func (d shortWrites) write(t *Turn, c *Conn, bufs [][]byte) (int, error) {
	all := bytes.Join(bufs, nil)
	n := 1 + d.random.IntN([]int{3, 100, 5000}[d.random.IntN(3)])
	return d.driver.write(t, c, [][]byte{all[:min(n, len(all))]})
}

// readSizes records the size of each read. A tls.Conn returns one record for each read.
type readSizes struct {
	io.Reader
	sizes []int
}

func (r *readSizes) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	r.sizes = append(r.sizes, n)
	return n, err
}

// receiveBurst lets a server queue messages of the given sizes at once. It checks their content, and returns the sizes
// of the frames and of the reads in which they arrive.
func receiveBurst(t *testing.T, scheme string, o Options, sizes []int) (frames, reads []int) {
	var want []byte
	for i, n := range sizes {
		want = append(want, frame(i, n)...)
	}
	_, ln := serve(t, &echo{feed: func(t *Turn, c *Conn, b []byte) (int, error) {
		_, err := echoAll(t, c, want)
		return len(b), err
	}}, scheme, o)
	socket, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	_ = socket.SetDeadline(time.Now().Add(wait.Patience))
	nc := socket
	if scheme != "ws" {
		nc = clientTLS(socket)
	}
	in := &readSizes{Reader: nc}
	if scheme == "tls" {
		send(t, nc, []byte{0})
		expect(t, in, want)
		return nil, in.sizes
	}
	w := (&rawWS{t, nc, bufio.NewReaderSize(in, 2*maxRecord)}).upgrade()
	in.sizes = nil
	send(t, nc, clientFrame(0x82, []byte{0}))
	for rest := want; len(rest) > 0; {
		op, payload, err := w.frame()
		if err != nil || op != 0x82 || !bytes.HasPrefix(rest, payload) {
			t.Fatalf("frame %d: got type %x, %d bytes and %v, want the next bytes of the messages", len(frames), op, len(payload), err)
		}
		frames = append(frames, len(payload))
		rest = rest[len(payload):]
	}
	return frames, in.sizes
}

// recordsOf returns the sizes of the TLS records for the given segments.
func recordsOf(segments []int, framed bool) (records []int) {
	for _, n := range segments {
		if framed {
			const mask = 4
			n = len(clientFrame(0x82, make([]byte, n))) - mask
		}
		for ; n > 0; n -= maxRecord {
			records = append(records, min(n, maxRecord))
		}
	}
	return records
}

func TestRecordsAndFramesEndWithMessages(t *testing.T) {
	times := func(n int, sizes ...int) []int { return slices.Repeat(sizes, n) }
	bursts := []struct {
		name               string
		messages, segments []int
	}{
		{"one", []int{4}, []int{4}},
		{"the last is alone", times(5, 20), []int{80, 20}},
		{"up to 1 KiB", []int{1000, 24, 1000, 25, 4, 4}, []int{1024, 1000, 29, 4}},
		{"larger ones are whole", []int{10, 1025, 10, 10, 9000, 10, 5000}, []int{10, 1025, 20, 9000, 10, 5000}},
		{"above a frame", []int{10, 65_538, 10, 10, 140_001}, []int{10, 65_536, 2, 20, 65_536, 65_536, 8929}},
		{"heads across chunks", times(146*100+1, 7), append(times(100, 146*7), 7)},
		{"above one flush", times(120, 9000, 30, 30), append(times(119, 9000, 60), 9000, 30, 30)},
	}
	sockets := map[string]Options{
		"whole writes": {},
		"full socket":  {SndBuf: 64 << 10},
		"short writes": {wrap: func(d driver) driver { return shortWrites{d, rand.New(rand.NewPCG(1, 2))} }},
	}
	eachDriver(t, func(t *testing.T, driver string) {
		for _, scheme := range []string{"tls", "ws", "wss"} {
			framed := strings.HasPrefix(scheme, "ws")
			for name, o := range sockets {
				o.Driver = driver
				for _, burst := range bursts {
					t.Run(scheme+"/"+name+"/"+burst.name, func(t *testing.T) {
						t.Parallel()
						frames, records := receiveBurst(t, scheme, o, burst.messages)
						if framed && !slices.Equal(frames, burst.segments) {
							t.Errorf("got frames of %v bytes, want %v", frames, burst.segments)
						}
						if want := recordsOf(burst.segments, framed); scheme != "ws" && !slices.Equal(records, want) {
							t.Errorf("got records of %v bytes, want %v", records, want)
						}
					})
				}
			}
		}
	})
}

// TestPongOvertakesALargeMessage starts with a small message, so that the frames do not end at multiples of sealSize.
func TestPongOvertakesALargeMessage(t *testing.T) {
	const large = 8 << 20
	eachDriver(t, func(t *testing.T, driver string) {
		pinged := make(chan struct{}, 1)
		_, ln := serve(t, &echo{feed: func(t *Turn, c *Conn, b []byte) (int, error) {
			if b[0] == 0 {
				c.Append(t, append(frame(1, 1000), frame(2, large)...))
			} else {
				pinged <- struct{}{}
			}
			return len(b), nil
		}}, "wss", Options{Driver: driver, SndBuf: 64 << 10})
		socket, err := net.Dial("tcp", ln.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer socket.Close()
		_ = socket.SetDeadline(time.Now().Add(wait.Patience))
		_ = socket.(*net.TCPConn).SetReadBuffer(128 << 10)
		nc := clientTLS(socket)
		w := (&rawWS{t, nc, bufio.NewReader(nc)}).upgrade()
		send(t, nc, clientFrame(0x82, []byte{0}))
		if _, _, err := w.frame(); err != nil {
			t.Fatal(err)
		}
		send(t, nc, append(clientFrame(0x89, nil), clientFrame(0x82, []byte{1})...))
		wait.Receive(t, "the message after the ping", pinged)
		for received := 0; received < large/2; {
			op, payload, err := w.frame()
			if err != nil {
				t.Fatal(err)
			}
			if op == 0x8A {
				return
			}
			received += len(payload)
		}
		t.Errorf("got %d bytes of the message, want a pong before them", large/2)
	})
}
