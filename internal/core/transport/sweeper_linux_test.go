package transport

import (
	"net"
	"sync"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/test/wait"
)

// sweptFleet is a server whose four loops moderate. Its connections are quiet, and are read only when a test sweeps.
type sweptFleet struct {
	t       *testing.T
	d       *reactor
	devices []net.Conn

	mu      sync.Mutex
	readers map[*Turn]int // the number of messages that each has read
}

func serveFleet(t *testing.T, devices int) *sweptFleet {
	f := &sweptFleet{t: t, readers: map[*Turn]int{}}
	h := &echo{feed: func(t *Turn, c *Conn, b []byte) (int, error) {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.readers[t]++
		return echoAll(t, c, b)
	}}
	s, ln := serve(t, h, "tcp", Options{Driver: "reactor", Loops: 4, ModerationDelay: time.Hour, ConnectTimeout: time.Hour})
	f.d = s.drv.(*reactor)
	f.d.quiet.windowStart.Store(s.clock.Now() + int64(time.Hour))
	for range devices {
		nc := dial(t, ln)
		if err := echoOnce(nc); err != nil {
			t.Fatal(err)
		}
		f.devices = append(f.devices, nc)
	}
	f.d.quiet.moderates.Store(true)
	for _, l := range s.loops {
		l.ep.mu.Lock()
		l.ep.moderation.reviewedAt = s.clock.Now() + int64(time.Hour)
		l.ep.moderation.mustSwitch = l.ep.moderation.waker == nil
		l.ep.mu.Unlock()
		l.mail.put(post{err: errMeasureLag})
		wait.Until(t, "the loop moderates", func() bool { return l.ep.needsSweeps.Load() && l.mail.isAsleep() })
	}
	return f
}

// sendAndSweep lets each device send a message, and sweeps once. It returns how many messages the sweeper has read,
// and how many loops have read the others.
func (f *sweptFleet) sendAndSweep() (swept, loops int) {
	f.mu.Lock()
	clear(f.readers)
	f.mu.Unlock()
	for _, l := range f.d.s.loops {
		l.ep.mu.Lock() // a loop may be finishing a turn
		l.ep.polled.Store(0)
	}
	for _, nc := range f.devices {
		send(f.t, nc, frame(1, 20))
	}
	for _, l := range f.d.s.loops {
		l.ep.mu.Unlock()
	}
	f.d.sweeper.startTimer(0)
	for _, nc := range f.devices {
		if err := readEcho(nc); err != nil {
			f.t.Fatalf("no answer: %v", err)
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for turn, n := range f.readers {
		if turn.l == nil {
			swept += n
		} else {
			loops++
		}
	}
	return swept, loops
}

func TestOneSweepServesAllLoops(t *testing.T) {
	f := serveFleet(t, 8)
	// A loop's deadline may wake it at any time, so only some attempt has to succeed.
	wait.Until(t, "the sweeper reads all messages", func() bool {
		swept, _ := f.sendAndSweep()
		return swept == 8
	})
}

func TestABurstWakesTheLoops(t *testing.T) {
	f := serveFleet(t, 4*(sweepEvents+1))
	if swept, loops := f.sendAndSweep(); swept > 0 || loops != 4 {
		t.Errorf("the sweeper has read %d messages, and %d loops the others; want that the 4 loops read all", swept, loops)
	}
}
