package uplink

import (
	"context"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/test/wait"
)

func TestOnlyAnUploadExtendsATimeout(t *testing.T) {
	for name, x := range map[string]struct {
		size, readBytes  int
		pause            time.Duration // after each kilobyte
		earliest, latest time.Duration
		strict           bool
	}{
		"small":        {100, 100, 0, 30 * time.Second, 30 * time.Second, false},
		"never read":   {500_000, 0, 0, 30 * time.Second, 30 * time.Second, false},
		"cut halfway":  {500_000, 250_000, 400 * time.Millisecond, 120 * time.Second, 131 * time.Second, false},
		"slow":         {500_000, 500_000, 400 * time.Millisecond, 229 * time.Second, 261 * time.Second, false},
		"in a proxy":   {500_000, 500_000, 0, time.Minute, time.Minute, false},
		"strict":       {60_000, 60_000, 0, 30 * time.Second, 30 * time.Second, true},
		"strict, slow": {500_000, 500_000, 400 * time.Millisecond, 229 * time.Second, 231 * time.Second, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			near, far := net.Pipe()
			defer near.Close()
			ctx, cancel := Limit{new(Line), 30 * time.Second, x.strict}.Apply(t.Context())
			defer cancel()
			c := Watch(near)
			LineOf(ctx).Use(c)
			began := time.Now()
			go c.Write(make([]byte, x.size))
			go func() {
				for left := x.readBytes; left > 0; left -= 1000 {
					io.CopyN(io.Discard, far, int64(min(left, 1000)))
					time.Sleep(x.pause)
				}
			}()
			<-ctx.Done()
			if took := time.Since(began); took < x.earliest || took > x.latest || ctx.Err() != context.DeadlineExceeded {
				t.Errorf("%s: got %v after %v, want a timeout after %v to %v", name, ctx.Err(), took, x.earliest, x.latest)
			}
		})
	}
}

func TestTheSendQueueShowsProgressWithinAWrite(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	near, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer near.Close()
	far, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer far.Close()
	c := Watch(near)
	if !c.socket.isKnown() {
		t.Skip("this system does not show the send queue")
	}
	began := time.Now()
	go c.Write(make([]byte, 64<<20))
	wait.Until(t, "a sign of life", func() bool {
		io.CopyN(io.Discard, far, 4096)
		return c.Extend(began, 0).After(began)
	})
}
