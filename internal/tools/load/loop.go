package load

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// loop is an event loop that drives one worker and some receivers on a single goroutine, directly on their sockets. It
// needs far less CPU per message than package client, so one core can keep a fast broker busy.
type loop struct {
	f      *flow
	w      *worker
	poller *poller
	links  []*link // by key

	dirty   []*link // links with something to write
	in, out []byte  // shared by the links
	pingAt  int64   // when to look for links that need a PINGREQ

	asleep atomic.Bool // the loop is waiting in the poller, and must be woken for new work
	ending atomic.Bool
}

const (
	// batchBytes is the approximate size of one socket read or write.
	batchBytes = 256 << 10
	// maxSleep is the longest that a loop sleeps before it checks the state of the run again.
	maxSleep = 10 * time.Millisecond
)

// takeOver moves all connections from their clients to event loops. It does nothing if any connection cannot be moved.
func (f *flow) takeOver() error {
	if slices.ContainsFunc(f.conns, func(c Conn) bool { return !canTakeOver(c, &f.plan) }) {
		return nil
	}
	for _, w := range f.workers {
		p, err := newPoller()
		if err != nil {
			return err
		}
		w.loop = &loop{f: f, w: w, poller: p}
		f.loops = append(f.loops, w.loop)
	}
	subs := len(f.conns) - len(f.pubs)
	for i, c := range f.conns {
		k := newLink(c.(*plain))
		if i < subs {
			k.loop = f.loops[i%len(f.loops)]
			k.sub = f.subs[i]
		} else {
			k.pub = f.pubs[i-subs]
			k.loop = k.pub.w.loop
			k.pub.link = k
		}
		var err error
		k.key = len(k.loop.links)
		if k.socket, err = k.loop.poller.adopt(c.(*plain).socket, k.key); err != nil {
			return fmt.Errorf("take over a connection: %w", err)
		}
		k.loop.links = append(k.loop.links, k)
		_ = c.Close() // the connection stays open
	}
	return nil
}

// endLoops ends the loops, and disconnects their links.
func (f *flow) endLoops() {
	for _, l := range f.loops {
		l.ending.Store(true)
		l.wake()
	}
	f.looping.Wait()
	for _, l := range f.loops {
		for _, k := range l.links {
			k.disconnect()
		}
		l.poller.close()
	}
	f.loops = nil
}

// run runs the event loop until flow.endLoops stops it. The callback is invoked when sending ends, because the worker
// has finished or ctx is cancelled. The loop keeps receiving after that.
func (l *loop) run(ctx context.Context, sent func()) {
	var ready []int32
	for sending := true; ; {
		next := int64(never)
		ending := l.ending.Load()
		if sending {
			if next, sending = l.send(ctx); !sending || ending {
				sent()
			}
		}
		if ending {
			return
		}
		l.flush()
		ready = l.wait(next, sending, ready[:0])
		for _, key := range ready {
			l.links[key].ready()
		}
		l.ping()
		l.flush()
	}
}

// send sends all messages that may be sent now. It returns the time at which to call it again, and whether the worker
// has more to send.
func (l *loop) send(ctx context.Context) (next int64, more bool) {
	if !l.f.plan.Open() {
		return never, l.w.refill(ctx)
	}
	now := l.f.clock()
	for more = true; more && next <= now; {
		next, more = l.w.sendDue(ctx, now)
	}
	return next, more
}

// wait blocks until a socket is ready, or until the deadline next on the run's clock. It appends the indexes of the
// ready links to the given slice and returns the result.
func (l *loop) wait(next int64, sending bool, ready []int32) []int32 {
	d := min(time.Duration(next-l.f.clock()), maxSleep)
	l.asleep.Store(true)
	if sending && (l.w.hasReady() || (l.f.Spin && l.f.plan.Open())) {
		d = 0
	}
	ready = l.poller.wait(d, ready)
	l.asleep.Store(false)
	return ready
}

// wake interrupts the loop if it is waiting for its sockets. Any goroutine may call it.
func (l *loop) wake() {
	if !l.asleep.Load() { // cheaper than the swap
		return
	}
	if l.asleep.Swap(false) {
		l.poller.wake()
	}
}

func (l *loop) flush() {
	for _, k := range l.dirty {
		k.dirty = false
		k.flush()
	}
	l.dirty = l.dirty[:0]
}

// ping keeps the connections alive.
func (l *loop) ping() {
	now := l.f.clock()
	if now < l.pingAt {
		return
	}
	l.pingAt = now + int64(100*time.Millisecond)
	for _, k := range l.links {
		if k.keepAlive == 0 || now < k.pingAt {
			continue
		}
		k.pingAt = now + int64(k.keepAlive)
		k.unsent = (&packet.Pingreq{}).Append(k.unsent, k.version)
		k.touch()
	}
}
