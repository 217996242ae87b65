package transport

import (
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/test/wait"
)

// The keep alive of a paused connection is over just when output waits for the end of the turn, or just when the pause
// ends. The peer reads everything, and cannot be heard.
func TestPausedConnectionStays(t *testing.T) {
	t.Parallel()
	eachDriver(t, func(t *testing.T, driver string) {
		const rounds = 3
		fed := make(chan *Conn, 1)
		ended := make(chan bool, rounds)
		h := &echo{keep: time.Hour}
		round := 0
		h.feed = func(_ *Turn, c *Conn, b []byte) (int, error) {
			fed <- c
			return len(b), ErrPaused
		}
		h.woken = func(t *Turn, c *Conn) error {
			if c.Queued() > 0 { // the writer has not counted its last write yet
				c.NotifyDrained()
				return nil
			}
			c.seen -= 2 * c.limit
			c.Append(t, []byte("x"))
			round++
			if round == rounds {
				c.Resume(t)
			} else {
				c.checkDeadline(t)
			}
			ended <- c.ended || int32(t.tick-c.due()) >= 0
			return nil
		}
		_, ln := serve(t, h, "tcp", Options{Driver: driver})
		nc := dial(t, ln)
		send(t, nc, []byte{0})
		c := wait.Receive(t, "Feed", fed)
		for i := range rounds {
			c.Wake()
			if wait.Receive(t, "Woken", ended) {
				t.Fatalf("round %d: the connection times out", i)
			}
			expect(t, nc, []byte("x"))
		}
	})
}

func TestPausedConnectionThatDoesNotReadTimesOut(t *testing.T) {
	t.Parallel()
	eachDriver(t, func(t *testing.T, driver string) {
		t.Parallel()
		gone := make(chan error, 1)
		h := &echo{keep: -1, gone: func(_ *Conn, err error) { gone <- err }}
		h.feed = func(t *Turn, c *Conn, b []byte) (int, error) {
			c.KeepAlive(t, tickLen)
			c.AppendRef(t, nil, make([]byte, 4<<20))
			return len(b), ErrPaused
		}
		_, ln := serve(t, h, "tcp", Options{Driver: driver, SndBuf: 4096})
		nc := dial(t, ln)
		defer nc.Close()
		send(t, nc, []byte{0})
		if err := wait.Receive(t, "Gone", gone); err != ErrTimeout {
			t.Errorf("gone with %v, want a timeout", err)
		}
	})
}
