package broker

import (
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/transport"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestOutQueueOfAnswersIsBounded checks that the broker stops reading from a client that does not read its answers.
func TestOutQueueOfAnswersIsBounded(t *testing.T) {
	t.Parallel()
	for _, x := range []struct {
		name string
		p    packet.Packet
	}{
		{"ping", &packet.Pingreq{}},
		{"subscribe", &packet.Subscribe{ID: 1, Filters: []packet.Subscription{{Filter: "a", Options: 2 << packet.RetainHandlingShift}}}},
		{"unsubscribe", &packet.Unsubscribe{ID: 1, Filters: []string{"a"}}},
		{"publish", message("a", "", 1, 1)},
	} {
		t.Run(x.name, func(t *testing.T) {
			const most = 1000
			r := start(t, Options{IO: "goroutine", SysInterval: -1, MaxOutboundBytes: most})
			r.waitUntilLoopIdle(r.client("p"))
			f := feeder{r: r, h: &handler{r.Broker}, tt: r.net.Borrow()}
			defer r.net.Return(f.tt)
			io := r.online("p")
			b := x.p.Append(nil, packet.V5)
			var err error
			for n := 0; err == nil && n < 10*most; n++ {
				_, err = f.h.Feed(f.tt, io, slices.Clone(b))
			}
			if err != transport.ErrPaused || io.Queued() < most || io.Queued() > 5*most {
				t.Errorf("%d bytes queued, %v", io.Queued(), err)
			}
		})
	}
}

// TestCongestionEndsWhereMoreIsQueuedMeanwhile checks that the broker reads from a congested client again, even if more
// is queued just when the client has read everything.
func TestCongestionEndsWhereMoreIsQueuedMeanwhile(t *testing.T) {
	t.Parallel()
	const big, more = 16 << 20, 5000
	r := start(t, Options{IO: "reactor", Loops: 1, SysInterval: -1, MaxOutboundBytes: 1000})
	p := r.client("p")
	other := r.client("other")
	c := r.registry.connected("p")
	tt := r.net.Borrow()
	defer r.net.Return(tt)
	c.io.Append(tt, make([]byte, big)) // not MQTT, because nobody parses it
	tt.Flush()
	n := r.Stats().PacketsIn
	p.send(&packet.Pingreq{})
	wait.Until(t, "congested", func() bool { return r.Stats().PacketsIn > n })
	c.s.mu.Lock() // the connection has to wait for this lock next
	c.s.storeReady.Store(true)
	c.signals.Or(sigAuthorized)
	read := func(n int) {
		t.Helper()
		p.c.SetReadDeadline(time.Now().Add(wait.Patience))
		if _, err := io.CopyN(io.Discard, p.c, int64(n)); err != nil {
			c.s.storeReady.Store(false)
			t.Fatal(err)
		}
	}
	read(big + 2) // and the PINGRESP
	wait.Until(t, "woken", func() bool { return c.signals.Load() == 0 })
	c.io.Append(tt, make([]byte, more))
	c.s.mu.Unlock()
	other.quiet()
	tt.Flush()
	read(more)
	p.send(&packet.Pingreq{})
	read(2)
}

// TestKeepAliveOfAClientThatDoesNotRead checks that the keep alive ends the connection of a client that only sends.
func TestKeepAliveOfAClientThatDoesNotRead(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		// More than the sockets hold waits for the client from the start. Its own pings would need millions of answers.
		fill := func(c *Client, _ bool) {
			server := c.io.Data.(*conn).b.net
			tt := server.Borrow()
			defer server.Return(tt)
			c.io.Append(tt, make([]byte, 16<<20))
		}
		r := start(t, Options{IO: io, SysInterval: -1, MaxOutboundBytes: 1 << 16, Events: Events{Connected: fill}})
		p := r.dial(packet.V5)
		p.send(&packet.Connect{Version: packet.V5, ClientID: "p", CleanStart: true, KeepAlive: 1})
		go func() { // until the broker closes the connection
			pings := []byte(strings.Repeat("\xc0\x00", 1<<10))
			for {
				if _, err := p.c.Write(pings); err != nil {
					return
				}
			}
		}()
		r.logs.await(t, "keep alive timeout")
		wait.Until(t, "cut off", func() bool { return r.Stats().Connected == 0 })
		p.c.Close()
	})
}
