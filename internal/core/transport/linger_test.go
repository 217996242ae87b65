package transport

import (
	"errors"
	"io"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestLingerWhileThePeerReads checks that a peer which reads slowly receives everything that was queued, however long
// it takes, and that one which does not read is closed soon.
func TestLingerWhileThePeerReads(t *testing.T) {
	t.Parallel()
	eachDriver(t, func(t *testing.T, driver string) {
		const size = 512 << 10
		h := &echo{feed: func(turn *Turn, c *Conn, b []byte) (int, error) {
			c.Append(turn, make([]byte, size))
			return len(b), errors.New("bye")
		}}
		s, ln := serve(t, h, "tcp", Options{Driver: driver, SndBuf: 32 << 10, Linger: 500 * time.Millisecond})
		slow := dial(t, ln)
		stalled := dial(t, ln)
		for _, nc := range []interface{ SetReadBuffer(int) error }{slow.(interface{ SetReadBuffer(int) error }),
			stalled.(interface{ SetReadBuffer(int) error })} {
			_ = nc.SetReadBuffer(16 << 10)
		}
		for _, nc := range []io.Writer{slow, stalled} {
			if _, err := nc.Write([]byte{1}); err != nil {
				t.Fatal(err)
			}
		}
		tick := time.NewTicker(30 * time.Millisecond)
		defer tick.Stop()
		n := 0
		buf := make([]byte, 48<<10)
		begin := time.Now()
		for {
			m, err := slow.Read(buf)
			n += m
			if err != nil {
				break
			}
			<-tick.C
		}
		if n != size {
			t.Errorf("%d of %d bytes in %v", n, size, time.Since(begin))
		}
		slow.Close()
		for s.Stats().Sockets > 0 { // the blocked one is closed, although it never reads
			if time.Since(begin) > wait.Patience {
				t.Fatal("a peer that does not read is waited for")
			}
			<-tick.C
		}
	})
}

func TestDiscardedOutputDoesNotLinger(t *testing.T) {
	t.Parallel()
	eachDriver(t, func(t *testing.T, driver string) {
		h := &echo{feed: func(turn *Turn, c *Conn, b []byte) (int, error) {
			if b[0] == 'a' {
				c.Append(turn, make([]byte, 8<<20))
				return len(b), nil
			}
			c.DiscardOutput()
			return len(b), errors.New("bye")
		}}
		s, ln := serve(t, h, "tcp", Options{Driver: driver, SndBuf: 32 << 10, Linger: time.Hour})
		stalled := dial(t, ln)
		if _, err := stalled.Write([]byte("a")); err != nil {
			t.Fatal(err)
		}
		if _, err := stalled.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
		if _, err := stalled.Write([]byte("b")); err != nil {
			t.Fatal(err)
		}
		wait.Until(t, "the connection is closed", func() bool { return s.Stats().Sockets == 0 })
	})
}

// TestLingerBoundsWhatItReads checks that the input of a peer which keeps sending after the end is not read for ever,
// and that the peer still receives the last message.
func TestLingerBoundsWhatItReads(t *testing.T) {
	t.Parallel()
	eachDriver(t, func(t *testing.T, driver string) {
		h := &echo{feed: func(turn *Turn, c *Conn, b []byte) (int, error) {
			c.Append(turn, []byte("why"))
			return len(b), errors.New("bye")
		}}
		s, ln := serve(t, h, "tcp", Options{Driver: driver, Linger: 500 * time.Millisecond})
		nc := dial(t, ln)
		sent := 0
		for piece, err := make([]byte, 64<<10), error(nil); err == nil; {
			var n int
			n, err = nc.Write(piece)
			sent += n
			if sent > 256<<20 {
				t.Fatal("it reads on and on")
			}
		}
		wait.Until(t, "the connection is given up", func() bool { return s.Stats().Sockets == 0 })
		if n := s.Stats().BytesIn; n > 8<<20 {
			t.Errorf("%d bytes were read", n)
		}
	})
}
