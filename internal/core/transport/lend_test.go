package transport

import (
	"cmp"
	"encoding/binary"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"testing"

	"github.com/myelin-mqtt/myelin/test/need"
)

// hub returns a Handler that sends each message to all connections that have sent a message of four bytes.
func hub() *echo {
	var mu sync.Mutex
	var members []*Conn
	return &echo{feed: func(t *Turn, c *Conn, b []byte) (used int, _ error) {
		for n := message(b); n > 0; n = message(b[used:]) {
			m := b[used : used+n]
			used += n
			mu.Lock()
			to := members
			if n == 4 {
				members = append(members, c)
				to = []*Conn{c}
			}
			mu.Unlock()
			for _, x := range to {
				x.AppendInput(t, m[:4], m[4:])
			}
		}
		if len(b)-used >= 4 {
			t.Expect(4 + int(binary.BigEndian.Uint32(b[used:])))
		}
		return used, nil
	}}
}

func join(t *testing.T, ln *Listener) net.Conn {
	c := dial(t, ln)
	send(t, c, frame(0, 4))
	expect(t, c, frame(0, 4))
	return c
}

// TestPayloadsOutliveTheInput sends large messages to a receiver that reads at once, to one that reads them all later,
// and to one that leaves with a full queue. Meanwhile the buffers for input and copies are reused many times.
func TestPayloadsOutliveTheInput(t *testing.T) {
	eachAtOnce(t, func(t *testing.T, driver, scheme string) {
		_, ln := serve(t, hub(), scheme, Options{Driver: driver, Loops: 2, SndBuf: 32 << 10})
		quick := join(t, ln)
		late := join(t, ln)
		leaving := join(t, ln)
		sender := dial(t, ln)
		r := rand.New(rand.NewPCG(1, 2))
		var all []byte
		for round := range 12 {
			var some []byte
			for range 1 + r.IntN(6) {
				some = append(some, frame(r.Int(), []int{100, refMin + 3, refMin + 4, 20_000, 70_000}[r.IntN(5)])...)
			}
			send(t, sender, some)
			expect(t, quick, some)
			all = append(all, some...)
			if round == 6 {
				_ = leaving.Close()
			}
		}
		expect(t, late, all)
	})
}

// TestManyReceivers has more receivers than one call of Feed writes to.
func TestManyReceivers(t *testing.T) {
	eachDriver(t, func(t *testing.T, driver string) {
		_, ln := serve(t, hub(), "unix", Options{Driver: driver, Loops: 2})
		var receivers []net.Conn
		for range maxBorrowers + 3 {
			receivers = append(receivers, join(t, ln))
		}
		both := slices.Concat(frame(1, lendFrom), frame(2, refMin+4))
		send(t, dial(t, ln), both)
		for _, c := range receivers {
			expect(t, c, both)
		}
	})
}

func TestLargePayloadsAllocateNothing(t *testing.T) {
	need.NoRace(t)
	for _, size := range []int{refMin + 4, 64 << 10, 1 << 20} {
		_, ln := serve(t, hub(), "tcp", Options{Loops: 1})
		receivers, sender := []net.Conn{join(t, ln), join(t, ln)}, dial(t, ln)
		m := frame(1, size)
		got := make([]byte, size)
		once := func() {
			send(t, sender, m)
			for _, c := range receivers {
				if _, err := io.ReadFull(c, got); err != nil {
					t.Fatal(err)
				}
			}
		}
		if n := testing.AllocsPerRun(100, once); n > 0 {
			t.Errorf("%v allocations for a message of %d bytes", n, size)
		}
	}
}

// TestExpectedMemory checks that a connection gets the memory for a large message only when it has sent a part of it.
func TestExpectedMemory(t *testing.T) {
	const size = 2 << 20
	c := &Conn{l: &loop{s: new(Server)}}
	c.keep(make([]byte, 5), size)
	if cap(c.tail.b) > tailSmall {
		t.Errorf("a header takes %d bytes", cap(c.tail.b))
	}
	c.keep(make([]byte, size/maxPreallocFactor), size)
	if cap(c.tail.b) < size {
		t.Errorf("%d bytes of room for a message of %d", cap(c.tail.b), size)
	}
}

func TestSizeClasses(t *testing.T) {
	sizes := map[int]int{}
	for n := 0; n <= maxPooled; n += 1 + n/100 {
		size, i := sizeClass(n)
		if size < n || size > max(minPooled, n+n/4) || i < 0 || i >= len(pools{}.buffers) || cmp.Or(sizes[i], size) != size {
			t.Fatalf("%d bytes get %d, in pool %d", n, size, i)
		}
		sizes[i] = size
	}
}
