package transport

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/wait"
)

func TestEcho(t *testing.T) {
	eachTransport(t, func(t *testing.T, driver, scheme string) {
		s, ln := serve(t, &echo{}, scheme, Options{Driver: driver})
		nc := dial(t, ln)
		for i, n := range []int{4, 5, 100, 8000, 8192, 40000, 70000, 1 << 20} {
			b := frame(i, n)
			go nc.Write(b)
			expect(t, nc, b)
		}
		if st := s.Stats(); st.Accepted != 1 || st.Open != 1 || st.Sockets != 1 {
			t.Errorf("got %+v, want 1 each for Accepted, Open and Sockets", st)
		}
		if s.Driver() != driver {
			t.Errorf("driver is %s", s.Driver())
		}
	})
}

// TestSize limits the memory of an idle connection.
func TestSize(t *testing.T) {
	for _, x := range []struct {
		what      string
		size, max uintptr
	}{
		{"Conn", unsafe.Sizeof(Conn{}), 128},
		{"slot", unsafe.Sizeof(struct {
			c   *Conn
			gen uint32
		}{}), 16},
		{"chunk", unsafe.Sizeof(chunk{}), 8192},
		{"wsConn", unsafe.Sizeof(wsConn{}), 224},
	} {
		if x.size > x.max {
			t.Errorf("%s is %d bytes, want at most %d", x.what, x.size, x.max)
		}
	}
}

func TestEchoAllocatesNothing(t *testing.T) {
	need.NoRace(t)
	eachDriver(t, func(t *testing.T, driver string) {
		_, ln := serve(t, &echo{}, "tcp", Options{Driver: driver})
		nc := dial(t, ln)
		b := bytes.Repeat(frame(1, 300), 100)
		got := make([]byte, 30000)
		n := testing.AllocsPerRun(300, func() {
			_, _ = nc.Write(b)
			_, _ = io.ReadFull(nc, got)
		})
		if n >= 1 {
			t.Errorf("%v allocations for 100 messages", n)
		}
	})
}

func TestAddresses(t *testing.T) {
	eachTransport(t, func(t *testing.T, driver, scheme string) {
		opened := make(chan *Conn, 1)
		_, ln := serve(t, &echo{open: func(_ *Turn, c *Conn) { opened <- c }}, scheme, Options{Driver: driver})
		nc := dial(t, ln)
		send(t, nc, frame(1, 4))
		c := wait.Receive(t, "Open", opened)
		if c.Listener() != ln {
			t.Error("another listener")
		}
		if scheme == "unix" {
			if c.RemoteAddr() != "unix" || c.Peer().IsValid() {
				t.Errorf("remote %q, peer %v", c.RemoteAddr(), c.Peer())
			}
			return
		}
		if scheme == "tcp" && (c.RemoteAddr() != nc.LocalAddr().String() || c.Peer().String() != nc.LocalAddr().String()) {
			t.Errorf("remote %q, peer %v, want %v", c.RemoteAddr(), c.Peer(), nc.LocalAddr())
		}
	})
}

// TestHalfClose sends data followed immediately by the end. All data must be processed, and the replies must arrive.
func TestHalfClose(t *testing.T) {
	eachDriver(t, func(t *testing.T, driver string) {
		for _, scheme := range []string{"tcp", "unix"} {
			t.Run(scheme, func(t *testing.T) {
				gone := make(chan error, 1)
				_, ln := serve(t, &echo{gone: func(_ *Conn, err error) { gone <- err }}, scheme, Options{Driver: driver})
				for i := range 20 {
					nc := dial(t, ln)
					b := bytes.Repeat(frame(i, 1000), 10*i+1)
					send(t, nc, b)
					if err := nc.(interface{ CloseWrite() error }).CloseWrite(); err != nil {
						t.Fatal(err)
					}
					expect(t, nc, b)
					if n, err := nc.Read(make([]byte, 1)); n != 0 || err != io.EOF {
						t.Fatalf("read: %d, %v, want the end", n, err)
					}
					if err := wait.Receive(t, "Gone", gone); err != io.EOF {
						t.Errorf("gone with %v, want EOF", err)
					}
				}
			})
		}
	})
}

// pauser is an echo that pauses after each message until it is woken.
func pauser(opened chan *Conn, paused chan struct{}) *echo {
	h := &echo{open: func(_ *Turn, c *Conn) { opened <- c }}
	h.feed = func(t *Turn, c *Conn, b []byte) (int, error) {
		n := message(b)
		if n == 0 {
			return 0, nil
		}
		c.Append(t, b[:n])
		paused <- struct{}{}
		return n, ErrPaused
	}
	h.woken = func(t *Turn, c *Conn) error { c.Resume(t); return nil }
	return h
}

func TestPause(t *testing.T) {
	eachTransport(t, func(t *testing.T, driver, scheme string) {
		opened := make(chan *Conn, 1)
		paused := make(chan struct{}, 10)
		_, ln := serve(t, pauser(opened, paused), scheme, Options{Driver: driver})
		nc := dial(t, ln)
		a := frame(1, 1000)
		b := frame(2, 100_000)
		send(t, nc, append(bytes.Clone(a), a...))
		c := wait.Receive(t, "Open", opened)
		for i, want := range [][]byte{a, a, b, a, b} {
			wait.Receive(t, "pause", paused)
			expect(t, nc, want)
			switch i {
			case 0: // arrives during the pause
				go func() { _, _ = nc.Write(append(bytes.Clone(b), a...)) }()
			case 3:
				go func() { _, _ = nc.Write(b) }()
			}
			select {
			case <-paused:
				t.Fatal("fed during a pause")
			default:
			}
			c.Wake()
		}
	})
}

// TestYield checks that after a connection yields, another one is served first.
func TestYield(t *testing.T) {
	eachTransport(t, func(t *testing.T, driver, scheme string) {
		yielded := make(chan struct{}, 1)
		first := atomic.Pointer[Conn]{}
		served := atomic.Bool{}
		h := &echo{open: func(_ *Turn, c *Conn) { first.CompareAndSwap(nil, c) }}
		h.feed = func(t *Turn, c *Conn, b []byte) (int, error) {
			if c != first.Load() {
				served.Store(true)
				return echoAll(t, c, b)
			}
			select {
			case yielded <- struct{}{}:
			default:
			}
			n := message(b)
			switch {
			case n == 0:
				return 0, nil
			case !served.Load():
				return 0, ErrYield
			}
			c.Append(t, b[:n])
			return n, ErrYield
		}
		_, ln := serve(t, h, scheme, Options{Driver: driver, Loops: 1})
		busy := dial(t, ln)
		other := dial(t, ln)
		all := bytes.Repeat(frame(1, 1000), 100)
		go func() { _, _ = busy.Write(all) }()
		wait.Receive(t, "yield", yielded)
		send(t, other, frame(2, 10))
		expect(t, other, frame(2, 10))
		expect(t, busy, all)
	})
}

// TestCloseWhileAHandlerHangs checks that Close returns even if a call of the Handler never does.
func TestCloseWhileAHandlerHangs(t *testing.T) {
	t.Parallel()
	eachDriver(t, func(t *testing.T, driver string) {
		fed := make(chan struct{}, 1)
		release := make(chan struct{})
		h := &echo{feed: func(_ *Turn, _ *Conn, b []byte) (int, error) {
			fed <- struct{}{}
			<-release
			return len(b), nil
		}}
		s, ln := serve(t, h, "tcp", Options{Driver: driver, Loops: 1})
		send(t, dial(t, ln), frame(1, 10))
		wait.Receive(t, "input", fed)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := s.Close(ctx); err != ErrStuck {
			t.Errorf("closed: %v", err)
		}
		close(release)
	})
}

// TestPauseThenEnd ends a connection on either side while its input is paused.
func TestPauseThenEnd(t *testing.T) {
	eachDriver(t, func(t *testing.T, driver string) {
		gone := make(chan error, 1)
		opened := make(chan *Conn, 1)
		paused := make(chan struct{}, 10)
		h := pauser(opened, paused)
		h.gone = func(_ *Conn, err error) { gone <- err }
		_, ln := serve(t, h, "tcp", Options{Driver: driver})
		start := func() (*Conn, *net.TCPConn) {
			nc := dial(t, ln)
			send(t, nc, frame(1, 10))
			c := wait.Receive(t, "Open", opened)
			wait.Receive(t, "pause", paused)
			return c, nc.(*net.TCPConn)
		}
		t.Run("reset", func(t *testing.T) {
			if driver == "goroutine" && !seesReset {
				t.Skip("is not seen without reading")
			}
			c, nc := start()
			_ = nc.SetLinger(0)
			_ = nc.Close()
			c.Wake()
			if err := wait.Receive(t, "Gone", gone); !errors.Is(err, syscall.ECONNRESET) {
				t.Errorf("gone with %v", err)
			}
		})
		t.Run("close", func(t *testing.T) {
			c, nc := start()
			send(t, nc, frame(2, 10))
			_ = nc.CloseWrite()
			c.Wake()
			wait.Receive(t, "data that came before the end", paused)
			c.Wake()
			if err := wait.Receive(t, "Gone", gone); err != io.EOF {
				t.Errorf("gone with %v", err)
			}
		})
		t.Run("Close", func(t *testing.T) {
			c, nc := start()
			c.Close(io.ErrNoProgress)
			if err := wait.Receive(t, "Gone", gone); err != io.ErrNoProgress {
				t.Errorf("gone with %v", err)
			}
			expect(t, nc, frame(1, 10))
			if _, err := nc.Read(make([]byte, 1)); err != io.EOF {
				t.Errorf("read: %v, want EOF", err)
			}
		})
	})
}

// TestWakeStorm wakes a few connections from many goroutines. Woken must be called after the last Wake.
func TestWakeStorm(t *testing.T) {
	eachDriver(t, func(t *testing.T, driver string) {
		const conns, wakers = 3, 8
		each := 5000
		var sum, calls [conns]atomic.Int64
		done := make(chan struct{}, conns*wakers)
		opened := make(chan *Conn, 1)
		h := &echo{open: func(_ *Turn, c *Conn) { opened <- c }}
		index := map[*Conn]int{}
		h.woken = func(_ *Turn, c *Conn) error {
			i := index[c]
			calls[i].Add(1)
			if sum[i].Load() == int64(wakers*each) {
				select {
				case done <- struct{}{}:
				default:
				}
			}
			return nil
		}
		_, ln := serve(t, h, "tcp", Options{Driver: driver})
		var cs []*Conn
		for i := range conns {
			send(t, dial(t, ln), []byte{1})
			c := wait.Receive(t, "Open", opened)
			cs = append(cs, c)
			index[c] = i
		}
		var wg sync.WaitGroup
		for range wakers {
			wg.Go(func() {
				for range each {
					for i, c := range cs {
						sum[i].Add(1)
						c.Wake()
					}
				}
			})
		}
		wg.Wait()
		for range conns {
			wait.Receive(t, "last Woken", done)
		}
		for i := range calls {
			if n := calls[i].Load(); n > int64(wakers*each) {
				t.Errorf("%d calls for %d wakes", n, wakers*each)
			}
		}
	})
}

// TestWakeEachOther checks that connections which always wake each other neither deadlock nor block the loops.
func TestWakeEachOther(t *testing.T) {
	eachDriver(t, func(t *testing.T, driver string) {
		var peers sync.Map
		opened := make(chan *Conn, 1)
		h := &echo{open: func(_ *Turn, c *Conn) { opened <- c }}
		h.woken = func(_ *Turn, c *Conn) error {
			if p, ok := peers.Load(c); ok {
				p.(*Conn).Wake()
			}
			return nil
		}
		_, ln := serve(t, h, "tcp", Options{Driver: driver, Loops: 2})
		var cs []*Conn
		var ncs []net.Conn
		for range 6 {
			nc := dial(t, ln)
			send(t, nc, frame(1, 100))
			expect(t, nc, frame(1, 100))
			cs = append(cs, wait.Receive(t, "Open", opened))
			ncs = append(ncs, nc)
		}
		for i, c := range cs {
			peers.Store(c, cs[(i+1)%len(cs)])
		}
		for _, c := range cs {
			c.Wake()
		}
		for range 50 {
			for i, nc := range ncs {
				send(t, nc, frame(i, 1000))
				expect(t, nc, frame(i, 1000))
			}
		}
		peers.Clear()
	})
}

// TestWakeInTurn checks that Wake, called by the Handler, causes a call of Woken in the same turn, so that the output
// of both is written together.
func TestWakeInTurn(t *testing.T) {
	var turn *Turn
	var now int64
	h := &echo{}
	h.feed = func(t *Turn, c *Conn, b []byte) (int, error) {
		turn = t
		now = t.Now
		c.Append(t, []byte("fed "))
		c.Wake()
		c.Wake()
		return len(b), nil
	}
	h.woken = func(t *Turn, c *Conn) error {
		if t != turn || t.Now != now {
			h.fault("Woken in another turn")
		}
		c.Append(t, []byte("woken"))
		return nil
	}
	_, ln := serve(t, h, "tcp", Options{Driver: drivers()[0]})
	if drivers()[0] != "reactor" {
		t.Skip("is so in the reactor")
	}
	nc := dial(t, ln)
	for range 100 {
		send(t, nc, []byte("x"))
		expect(t, nc, []byte("fed woken"))
	}
}

func TestNotifyDrained(t *testing.T) {
	eachAtOnce(t, func(t *testing.T, driver, scheme string) {
		opened := make(chan *Conn, 1)
		woken := make(chan int, 100)
		h := &echo{open: func(_ *Turn, c *Conn) { opened <- c }}
		h.woken = func(_ *Turn, c *Conn) error { woken <- c.Queued(); return nil }
		s, ln := serve(t, h, scheme, Options{Driver: driver})
		nc := dial(t, ln)
		send(t, nc, []byte{0})
		c := wait.Receive(t, "Open", opened)
		c.NotifyDrained() // nothing is queued
		if n := wait.Receive(t, "Woken", woken); n != 0 {
			t.Errorf("got %d queued bytes in Woken, want 0", n)
		}
		b := frame(3, 8<<20)
		turn := s.Borrow()
		c.Append(turn, b)
		s.Return(turn)
		c.NotifyDrained()
		c.NotifyDrained()
		if n := c.Queued(); n == 0 || n > len(b) {
			t.Fatalf("%d of %d queued", n, len(b))
		}
		select {
		case <-woken:
			t.Fatal("woken before it was read")
		default:
		}
		expect(t, nc, b)
		if n := wait.Receive(t, "Woken", woken); n != 0 {
			t.Errorf("got %d queued bytes in Woken, want 0", n)
		}
	})
}

// TestSlowReader queues up to 50 MB for a peer that starts reading only then.
func TestSlowReader(t *testing.T) {
	eachAtOnce(t, func(t *testing.T, driver, scheme string) {
		opened := make(chan *Conn, 1)
		s, ln := serve(t, &echo{open: func(_ *Turn, c *Conn) { opened <- c }}, scheme, Options{Driver: driver})
		nc := dial(t, ln)
		send(t, nc, []byte{0})
		c := wait.Receive(t, "Open", opened)
		var wg sync.WaitGroup
		small := frame(1, 500)
		large := frame(2, 9500)
		rounds := 1000
		if scheme == "tcp" {
			rounds = 5000
		}
		wg.Go(func() {
			for i := range rounds {
				turn := s.Borrow()
				c.Append(turn, small)
				c.AppendRef(turn, large[:7], large[7:])
				s.Return(turn)
				if i == rounds/2 {
					t.Logf("%d queued", c.Queued())
				}
			}
		})
		wg.Wait()
		want := append(bytes.Clone(small), large...)
		got := make([]byte, len(want))
		for i := range rounds {
			if _, err := io.ReadFull(nc, got); err != nil {
				t.Fatal(err)
			}
			if !bytes.Equal(got, want) {
				t.Fatalf("round %d is not as it was sent", i)
			}
		}
		// The writer updates the counter after its write.
		wait.Until(t, "an empty queue", func() bool { return c.Queued() == 0 })
	})
}

// TestFanOut sends to more connections than a turn writes itself, from many goroutines.
func TestFanOut(t *testing.T) {
	eachDriver(t, func(t *testing.T, driver string) {
		const conns, senders, rounds = 150, 4, 20
		opened := make(chan *Conn, conns)
		s, ln := serve(t, &echo{open: func(_ *Turn, c *Conn) { opened <- c }}, "tcp", Options{Driver: driver})
		var cs []*Conn
		var ncs []net.Conn
		for range conns {
			nc := dial(t, ln)
			send(t, nc, []byte{0})
			cs = append(cs, wait.Receive(t, "Open", opened))
			ncs = append(ncs, nc)
		}
		var wg sync.WaitGroup
		p := frame(9, 64)
		for range senders {
			wg.Go(func() {
				for range rounds {
					turn := s.Borrow()
					for _, c := range cs {
						c.Append(turn, p)
					}
					turn.Flush()
					s.Return(turn)
				}
			})
		}
		for _, nc := range ncs {
			expect(t, nc, bytes.Repeat(p, senders*rounds))
		}
		wg.Wait()
	})
}

// TestLinger checks that a client which keeps sending receives the last message and the end. A reset would destroy
// them, so it must not come before the linger time is over.
func TestLinger(t *testing.T) {
	t.Parallel()
	const linger = 4 * time.Second
	eachDriver(t, func(t *testing.T, driver string) {
		t.Parallel()
		var wg sync.WaitGroup
		defer wg.Wait()
		for _, scheme := range []string{"tcp", "unix"} {
			h := &echo{}
			bye := frame(7, 100_000)
			h.feed = func(t *Turn, c *Conn, b []byte) (int, error) {
				c.Append(t, bye)
				return 0, errors.New("enough")
			}
			_, ln := serve(t, h, scheme, Options{Driver: driver, Linger: linger})
			for range 3 {
				nc := dial(t, ln)
				begin := time.Now()
				wg.Go(func() {
					for b := make([]byte, 50_000); ; {
						if _, err := nc.Write(b); err != nil {
							break
						}
					}
					if d := time.Since(begin); d < linger/2 {
						t.Errorf("%s: the server has closed the connection after %v", scheme, d)
					}
				})
				expect(t, nc, bye)
				if n, err := nc.Read(make([]byte, 1)); n != 0 || err != io.EOF {
					t.Errorf("%s: read: %d, %v, want EOF", scheme, n, err)
				}
			}
		}
	})
}

// TestLingerIsLimited checks that a client which neither reads nor closes does not keep its descriptor.
func TestLingerIsLimited(t *testing.T) {
	t.Parallel()
	eachDriver(t, func(t *testing.T, driver string) {
		t.Parallel()
		h := &echo{}
		h.feed = func(t *Turn, c *Conn, b []byte) (int, error) {
			c.Append(t, make([]byte, 1<<20)) // more than the system buffers for a peer that does not read
			return len(b), errors.New("enough")
		}
		s, ln := serve(t, h, "tcp", Options{Driver: driver, SndBuf: 32 << 10, Linger: 300 * time.Millisecond})
		nc := dial(t, ln)
		_ = nc.(*net.TCPConn).SetReadBuffer(16 << 10)
		send(t, nc, []byte{0})
		wait.Until(t, "no socket is left", func() bool { return s.Stats().Sockets == 0 && h.gones.Load() == 1 })
	})
}

func TestTimeouts(t *testing.T) {
	t.Parallel()
	eachAtOnce(t, func(t *testing.T, driver, scheme string) {
		wait.InTime(t, 100*time.Millisecond, func(t *wait.Attempt, limit time.Duration) {
			refused := make(chan error, 4)
			gone := make(chan error, 4)
			h := &echo{keep: -1, gone: func(_ *Conn, err error) { gone <- err }, refused: func(why error) { refused <- why }}
			h.open = func(*Turn, *Conn) { t.End() }
			h.timeout = func(turn *Turn, c *Conn) error {
				t.Begin() // the client has to read while the connection lingers
				c.Append(turn, []byte("late"))
				return nil
			}
			s, ln := serve(t, h, scheme, Options{Driver: driver, ConnectTimeout: limit, Linger: limit})

			silent, err := net.Dial(ln.Addr().Network(), ln.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			defer silent.Close()
			if err := wait.Receive(t, "Refused", refused); !errors.Is(err, ErrTimeout) || cause.KindOf(err) != cause.NoConnect {
				t.Errorf("refused with %v", err)
			}
			if s.Stats().RefusedTimeout != 1 {
				t.Errorf("got %+v, want RefusedTimeout 1", s.Stats())
			}

			t.Begin()         // until the handler has the connection
			nc := dial(t, ln) // no KeepAlive, so input does not extend the connect timeout
			stop := make(chan struct{})
			var wg sync.WaitGroup
			defer wg.Wait()
			defer close(stop)
			wg.Go(func() {
				for {
					_, _ = nc.Write([]byte{0xFF})
					select {
					case <-stop:
						return
					case <-time.After(20 * time.Millisecond):
					}
				}
			})
			expect(t, nc, []byte("late"))
			t.End()
			if err := wait.Receive(t, "Gone", gone); err != ErrTimeout {
				t.Errorf("gone with %v", err)
			}
		})
	})
}

func TestKeepAlive(t *testing.T) {
	t.Parallel()
	eachDriver(t, func(t *testing.T, driver string) {
		t.Parallel()
		wait.InTime(t, time.Second, func(t *wait.Attempt, limit time.Duration) {
			gone := make(chan error, 4)
			own := errors.New("own")
			h := &echo{keep: limit, gone: func(_ *Conn, err error) { gone <- err }}
			h.timeout = func(*Turn, *Conn) error { return own }
			_, ln := serve(t, h, "tcp", Options{Driver: driver})
			nc := dial(t, ln)
			last := time.Now()
			for begin := time.Now(); time.Since(begin) < limit*8/5; {
				t.BeginAt(last) // each frame has to arrive within the limit after the frame before
				last = time.Now()
				send(t, nc, frame(1, 4))
				expect(t, nc, frame(1, 4))
				t.End()
				<-time.After(100 * time.Millisecond)
			}
			if err := wait.Receive(t, "Gone", gone); err != own {
				t.Errorf("gone with %v", err)
			}
			if d := time.Since(last); d < limit*85/100 || d > wait.Patience/2 {
				t.Errorf("timed out after %v, want %v", d, limit)
			}
		})
	})
}

func TestRefused(t *testing.T) {
	eachDriver(t, func(t *testing.T, driver string) {
		t.Parallel()
		refused := make(chan error, 4)
		h := &echo{refused: func(why error) { refused <- why }}
		s, ln := serve(t, h, "tcp", Options{Driver: driver})
		two, err := s.Listen("tcp://127.0.0.1:0", ListenOptions{Access: Access{MaxConns: 1}})
		if err != nil {
			t.Fatal(err)
		}
		a := dial(t, two)
		send(t, a, frame(1, 4))
		expect(t, a, frame(1, 4))
		b := dial(t, two) // above the limit of the listener
		if err := wait.Receive(t, "Refused", refused); err != ErrTooMany {
			t.Errorf("refused with %v", err)
		}
		if _, err := b.Read(make([]byte, 1)); err == nil {
			t.Error("read succeeded")
		}
		_ = dial(t, ln).Close() // sends nothing
		if err := wait.Receive(t, "Refused", refused); err != io.EOF {
			t.Errorf("refused with %v", err)
		}
		if st := s.Stats(); st.RefusedLimit != 1 || st.RefusedClosed != 1 {
			t.Errorf("got %+v, want RefusedLimit 1 and RefusedClosed 1", st)
		}
	})
}

func TestClose(t *testing.T) {
	t.Parallel()
	eachAtOnce(t, func(t *testing.T, driver, scheme string) {
		gone := make(chan error, 10)
		opened := make(chan *Conn, 10)
		h := &echo{open: func(_ *Turn, c *Conn) { opened <- c }, gone: func(_ *Conn, err error) { gone <- err }}
		s, ln := serve(t, h, scheme, Options{Driver: driver})
		nc := dial(t, ln)
		send(t, nc, []byte{0})
		c := wait.Receive(t, "Open", opened)
		c.Close(nil)
		if err := wait.Receive(t, "Gone", gone); err != ErrServerClosed {
			t.Errorf("gone with %v", err)
		}
		turn := s.Borrow()
		c.Append(turn, []byte("too late"))
		c.AppendRef(turn, nil, []byte("too late"))
		s.Return(turn)
		c.Wake()
		c.NotifyDrained()
		c.Close(nil)
		if _, err := nc.Read(make([]byte, 1)); err == nil {
			t.Error("got output after the end")
		}

		var ncs []net.Conn
		for range 5 {
			nc := dial(t, ln)
			send(t, nc, frame(1, 4))
			expect(t, nc, frame(1, 4))
			ncs = append(ncs, nc)
		}
		for _, nc := range ncs {
			go func() { // closes when asked to
				_, _ = io.Copy(io.Discard, struct{ io.Reader }{nc})
				_ = nc.Close()
			}()
		}
		if err := s.Close(context.Background()); err != nil {
			t.Error(err)
		}
		for range ncs {
			if err := wait.Receive(t, "Gone", gone); err != ErrServerClosed {
				t.Errorf("gone with %v", err)
			}
		}
		if _, err := s.Listen("tcp://127.0.0.1:0", ListenOptions{}); !errors.Is(err, ErrServerClosed) {
			t.Errorf("listen: %v", err)
		}
		if _, err := net.Dial(ln.Addr().Network(), ln.Addr().String()); err == nil {
			t.Error("still listening")
		}
	})
}

// TestCloseInAHurry limits the duration of Close while clients do not read.
func TestCloseInAHurry(t *testing.T) {
	eachDriver(t, func(t *testing.T, driver string) {
		t.Parallel()
		s, ln := serve(t, &echo{}, "tcp", Options{Driver: driver, Linger: time.Minute})
		h := s.h.(*echo)
		for range 3 {
			send(t, dial(t, ln), bytes.Repeat(frame(1, 1000), 20_000)[:1<<20])
		}
		wait.Until(t, "three connections", func() bool { return h.opens.Load() == 3 })
		ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
		defer cancel()
		if err := s.Close(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("close: %v", err)
		}
	})
}

// TestTooMuchInput checks the limit for unconsumed input.
func TestTooMuchInput(t *testing.T) {
	t.Parallel()
	eachDriver(t, func(t *testing.T, driver string) {
		gone := make(chan error, 1)
		h := &echo{gone: func(_ *Conn, err error) { gone <- err }}
		h.feed = func(*Turn, *Conn, []byte) (int, error) { return 0, nil }
		_, ln := serve(t, h, "tcp", Options{Driver: driver, MaxInput: 1 << 20})
		nc := dial(t, ln)
		_, _ = nc.Write(make([]byte, 3<<20))
		if err := wait.Receive(t, "Gone", gone); err != ErrInputTooLarge {
			t.Errorf("gone with %v", err)
		}
	})
}
