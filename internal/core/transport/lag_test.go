package transport

import (
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestLag checks that a blocked loop is visible while it is blocked, and afterwards.
func TestLag(t *testing.T) {
	eachDriver(t, func(t *testing.T, driver string) {
		const long = 20 * time.Millisecond
		stands := make(chan struct{})
		goOn := make(chan struct{})
		opened := make(chan *Conn, 1)
		s, ln := serve(t, &echo{
			open:  func(_ *Turn, c *Conn) { opened <- c },
			woken: func(*Turn, *Conn) error { stands <- struct{}{}; <-goOn; return nil },
		}, "tcp", Options{Driver: driver, Loops: 1})
		send(t, dial(t, ln), frame(1, 4))
		wait.Receive(t, "Open", opened).Wake()
		wait.Receive(t, "Woken", stands)
		wait.Until(t, "a long lag", func() bool { return s.Lag() > long })
		close(goOn)
		wait.Until(t, "the end of the turn", func() bool { return s.loops[0].lag.started.Load() == 0 })
		if d := s.Lag(); d <= long {
			t.Errorf("%v after the loop stood still", d)
		}
		wait.Until(t, "a short lag", func() bool { return s.Lag() < long })
	})
}
