package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// world is what all clients share: where the broker is, whether it runs, and the ledger.
type world struct {
	addr   string
	ledger *ledger

	mu      sync.Mutex
	round   int
	up      bool
	changed chan struct{} // closed, and replaced, at each change
	final   bool          // all subscribers connect and receive the remaining messages
	crowded bool          // other connections use up the descriptors, so clients may be refused until the next restart
}

func newWorld(addr string, g *ledger) *world {
	return &world{addr: addr, ledger: g, changed: make(chan struct{})}
}

// set records whether the broker runs. Call it before a kill.
func (w *world) set(round int, up bool) {
	w.ledger.setRound(round)
	w.change(func() {
		w.round = round
		w.up = up
		w.crowded = false
	})
}

// finish asks all subscribers to connect.
func (w *world) finish() { w.change(func() { w.final = true }) }

func (w *world) change(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
	close(w.changed)
	w.changed = make(chan struct{})
}

// snapshot returns the current state, and a channel that is closed when it changes.
func (w *world) snapshot() (round int, up, final bool, changed <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.round, w.up, w.final, w.changed
}

// running waits for a run of the broker other than the given one, which is -1 at first. It returns false when the
// context ends.
func (w *world) running(ctx context.Context) (round int, ok bool) {
	for {
		round, up, _, changed := w.snapshot()
		if up {
			return round, ctx.Err() == nil
		}
		select {
		case <-ctx.Done():
			return 0, false
		case <-changed:
		}
	}
}

// full says whether strangers take the room of clients.
func (w *world) full() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.crowded
}

// alive reports whether that run of the broker is still the current one.
func (w *world) alive(round int) bool {
	now, up, _, _ := w.snapshot()
	return up && now == round
}

// client is the common part of all clients: a durable session with its client identifier.
type client struct {
	w  *world
	id string
	v  packet.Version
	// established means that a CONNACK has arrived, so the session must be present next time.
	established bool
	// over means that the broker has confirmed the end of the session, so it must be absent next time.
	over       bool
	clean      bool // end the old session with the CONNECT
	receiveMax uint16
}

// connect resumes the session. The link is nil if the broker is gone.
func (c *client) connect(ctx context.Context, round int, will *packet.Will) (*link, *packet.Connack) {
	connect := &packet.Connect{
		Version: c.v, ClientID: c.id, RequestProblemInfo: true, Will: will,
		CleanStart: c.clean, SessionExpiry: 0xFFFFFFFF, ReceiveMax: c.receiveMax,
	}
	l, ack, err := open(ctx, c.w.addr, connect)
	var op *net.OpError
	if err != nil && !(errors.As(err, &op) && op.Op == "dial") {
		c.over = false // the CONNECT may have begun a new session
	}
	if err != nil {
		c.ended(ctx, round, err)
		return nil, nil
	}
	switch {
	case (c.clean || c.over) && ack.SessionPresent:
		c.w.ledger.note(session, "the session of %s was ended and is there again", c.id)
	case c.clean, c.over:
	case c.established && ack.SessionPresent:
		c.w.ledger.present()
	case c.established:
		c.w.ledger.note(session, "the session of %s is gone", c.id)
	}
	c.established = true
	c.over = false
	c.clean = false
	return l, ack
}

// ended checks the end of a connection. Only a kill or the client itself may end one.
func (c *client) ended(ctx context.Context, round int, err error) {
	if errors.Is(err, errLeft) || errors.Is(err, net.ErrClosed) || ctx.Err() != nil || !c.w.alive(round) {
		return
	}
	var refused *refusedError
	if errors.As(err, &refused) && refused.busy() && c.w.full() {
		pause(ctx, 50*time.Millisecond)
		return
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		c.w.ledger.note(protocol, "%s waited for an answer in vain", c.id)
		return
	}
	c.w.ledger.note(protocol, "%s: the connection has ended though nobody has killed the broker: %v", c.id, err)
	pause(ctx, 50*time.Millisecond)
}

// unexpected returns the error for a packet that the client does not expect.
func unexpected(p packet.Packet) error { return fmt.Errorf("the broker sent %v", p) }

// pause waits. It returns false if the context has ended.
func pause(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-t.C:
		return true
	}
}
