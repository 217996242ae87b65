package transport

import (
	"testing"
	"time"
)

// TestLag checks that a blocked loop is visible while it is blocked, and afterwards.
func TestLag(t *testing.T) {
	eachDriver(t, func(t *testing.T, driver string) {
		const long = 20 * time.Millisecond
		stands, goOn, opened := make(chan struct{}), make(chan struct{}), make(chan *Conn, 1)
		s, ln := serve(t, &echo{
			open:  func(_ *Turn, c *Conn) { opened <- c },
			woken: func(*Turn, *Conn) error { stands <- struct{}{}; <-goOn; return nil },
		}, "tcp", Options{Driver: driver, Loops: 1})
		send(t, dial(t, ln), frame(1, 4))
		await(t, opened, "Open").Wake()
		await(t, stands, "Woken")
		eventually(t, func() bool { return s.Lag() > long })
		close(goOn)
		eventually(t, func() bool { return s.loops[0].lag.started.Load() == 0 })
		if d := s.Lag(); d <= long {
			t.Errorf("%v after the loop stood still", d)
		}
		eventually(t, func() bool { return s.Lag() < long })
	})
}
