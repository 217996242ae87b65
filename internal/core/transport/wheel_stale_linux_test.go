package transport

import (
	"errors"
	"net"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestDeadlinesAfterAGap checks that a loop which was blocked, or had no deadline for a long time, still ends
// connections that have timed out.
func TestDeadlinesAfterAGap(t *testing.T) {
	gaps := make(chan struct{}, 2)
	h := &echo{feed: func(turn *Turn, _ *Conn, b []byte) (int, error) {
		switch b[len(b)-1] {
		case 1: // simulates a long time, which the next turn notices
			turn.s.start -= int64(400 * time.Second)
			gaps <- struct{}{}
		case 2:
			return len(b), errors.New("bye")
		}
		return len(b), nil
	}}
	s, ln := serve(t, h, "tcp", Options{Driver: "reactor", Loops: 1, Linger: 250 * time.Millisecond})
	idle := dial(t, ln)
	ends := dial(t, ln)
	for h.opens.Load() < 2 {
		idle.Write([]byte{0})
		ends.Write([]byte{0})
		time.Sleep(time.Millisecond)
	}
	for gap, nc := range []net.Conn{ends, idle} { // their linger time starts after the gap; the clients stay open
		nc.Write([]byte{1})
		<-gaps
		nc.Write([]byte{2})
		wait.Until(t, "the ended connection is closed", func() bool { return s.Stats().Sockets <= int64(1-gap) })
	}
}

func TestWheelAcrossAGap(t *testing.T) {
	var w wheel
	w.now = 100
	at := w.clamp(110)
	w.add(at, 7)
	found := false
	for {
		ids, ok := w.step(5000)
		if !ok {
			break
		}
		for _, id := range ids {
			if id == 7 && int32(at-w.now) <= 0 {
				found = true
			}
		}
	}
	if !found || w.n != 0 || w.now != 5000 {
		t.Errorf("found %v, %d entries left, now %d", found, w.n, w.now)
	}
	w.catchUp(9000)
	if at := w.clamp(9010); at != 9010 {
		t.Errorf("clamped to %d", at)
	}
}
