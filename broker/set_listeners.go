package broker

import (
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/transport"
	"github.com/myelin-mqtt/myelin/packet"
)

var errListenerClosed = errors.New("the listener is closed")

// SetListeners replaces the listeners of a running broker with the given list. An open listener and its clients are
// kept if the list has an entry with the same URL, Socket and UsernameAsClientID; use Reload to change its Access. All
// other open listeners are closed, and their clients are disconnected. The remaining entries of the list are opened. A
// listener whose socket was supplied in Listener.Open cannot be closed.
//
// SetListeners calls apply once the change can no longer fail. No client is admitted while apply runs, so apply can
// replace the rules in several steps. On a listener that is kept, a new CONNECT waits until apply returns. A CONNECT
// that is already being checked is refused with reason code 0x88.
//
// If SetListeners fails, it does not call apply, and restores the previous listeners. If a listener cannot be reopened,
// the error says so. Do not call SetListeners concurrently with itself, Listen or Reload.
func (b *Broker) SetListeners(next []Listener, apply func()) error {
	c, err := b.listeners.plan(next)
	if err != nil {
		return err
	}
	if err := c.openSockets(); err != nil {
		errUndo := c.undo()
		if errUndo != nil {
			b.RevalidateClients() // disconnects the clients of a listener that is lost
		}
		return errors.Join(err, errUndo)
	}
	for _, ln := range c.closing {
		b.listeners.retire(ln)
	}
	b.listeners.replace(c.all)
	o := *b.options()
	o.Listeners = slices.Clone(next)
	o.ruleChanges++
	b.opts.Store(&o)
	apply()
	applied := *b.options()
	applied.ruleChanges++
	b.opts.Store(&applied)
	b.RevalidateClients()
	for _, ln := range c.opened {
		stateOf(ln).closed.Store(false)
		b.listeners.logListening(ln)
	}
	return nil
}

// ruleChanges is a sequence number that SetListeners increments before and after it replaces the rules. It is odd while
// the rules are changing.
type ruleChanges uint32

// rulesChanging reports whether SetListeners is replacing the rules, so that old and new rules may be mixed.
func (n ruleChanges) rulesChanging() bool { return n%2 == 1 }

// awaitRules delays a CONNECT while SetListeners changes the rules of its listener.
func (c *conn) awaitRules(w *worker) error {
	if !w.opts.ruleChanges.rulesChanging() || stateOf(c.io.Listener()).closed.Load() {
		return nil
	}
	c.io.WakeAfter(w.turn, 0)
	return c.pauseAndRetry(untilWoken)
}

// refuseMixedRules refuses a client if the rules have changed while it was being checked: it may have passed some old
// ones and some new ones.
func (c *conn) refuseMixedRules(w *worker) error {
	if n := c.connect.ruleChanges; !n.rulesChanging() && n == c.b.options().ruleChanges && !c.io.OriginsChanged() {
		return nil
	}
	return c.refuseConnect(w, packet.ServerUnavailable, "the configuration has changed during the handshake")
}

// listenerChange holds the progress of one call of SetListeners, so that the call can be undone.
type listenerChange struct {
	set     *listenerSet
	next    []Listener
	all     []*transport.Listener // the socket for each element of next; nil: not open yet
	closing []*transport.Listener // the open listeners that are not in next
	yielded []*transport.Listener // the part of closing that was closed early to free a port
	opened  []*transport.Listener
}

// plan compares the open listeners with next, and determines which listeners stay, close or have to be opened.
func (ls *listenerSet) plan(next []Listener) (*listenerChange, error) {
	c := &listenerChange{set: ls, next: next, all: make([]*transport.Listener, len(next)), closing: ls.all()}
	for i, l := range next {
		k := slices.IndexFunc(c.closing, func(ln *transport.Listener) bool {
			return stateOf(ln).same(l) && stateOf(ln).onlyIPv4 == ipv6PortTaken(l, next)
		})
		if k >= 0 {
			c.all[i] = c.closing[k]
			c.closing = slices.Delete(c.closing, k, k+1)
		}
	}
	for _, ln := range c.closing {
		if stateOf(ln).Open != nil {
			return nil, fmt.Errorf("listener %s was given an open socket, and changes only with a restart", ln.URL())
		}
	}
	return c, nil
}

// openSockets opens the new listeners. They refuse clients for now.
func (c *listenerChange) openSockets() error {
	for i, l := range c.next {
		if c.all[i] != nil {
			continue
		}
		for _, ln := range c.closing {
			if portOf(address(ln)) == portOf(l.URL) && !slices.Contains(c.yielded, ln) {
				_ = ln.Close() // if the socket is still there, the new one fails
				c.yielded = append(c.yielded, ln)
			}
		}
		s := &listenerState{Listener: l, onlyIPv4: ipv6PortTaken(l, c.next)}
		s.closed.Store(true)
		ln, err := c.set.openSocket(s, l.Access)
		if err != nil {
			return err
		}
		c.all[i] = ln
		c.opened = append(c.opened, ln)
	}
	return nil
}

// undo closes the new listeners, and reopens the old listeners that were closed to free their ports. The clients of the
// old listeners stay connected throughout.
func (c *listenerChange) undo() (faults error) {
	for _, ln := range c.opened {
		_ = ln.Close() // it has accepted no client
	}
	for _, old := range c.yielded {
		if err := c.set.reopen(old); err != nil {
			faults = errors.Join(faults, fmt.Errorf("open the previous listener again: %w", err))
		}
	}
	return faults
}

// portOf returns the port in a listener's URL, or the path of a Unix socket.
func portOf(listener string) string {
	u, err := url.Parse(listener)
	switch {
	case err != nil:
		return ""
	case u.Scheme == "unix":
		return filepath.Clean(u.Host + u.Path)
	}
	return u.Port()
}
