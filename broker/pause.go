package broker

import "github.com/myelin-mqtt/myelin/internal/core/transport"

// pauseReason says why the broker does not read from a client. Several reasons can be combined with |.
type pauseReason uint8

// The reasons, each with the event that ends it.
const (
	forConnect       pauseReason = 1 << iota // the CONNECT is answered, or needs an AUTH packet
	forAuthenticator                         // the Authenticator has answered a re-authentication
	forAuthorizer                            // the Authorizer has answered
	forCongestion                            // the client and the store have caught up, see congestionOver
	forQuota                                 // the client is within its quota, see resumeWithinQuota
	forMemory                                // there is memory for a large packet, or in the store
	forAcks                                  // the store has the client's messages
	forSubscription                          // the store has the client's subscriptions

	// untilWoken lasts until the next call of onWake. The packet that has waited then decides whether to wait again.
	untilWoken pauseReason = 0
)

// inputPause is the state of a connection's input. The zero value means that the broker reads.
//
// Invariants:
//
//   - If there is a reason, stopped is set.
//   - Only resume clears stopped, so the transport resumes once for each pause, however many reasons the pause had.
type inputPause struct {
	reasons pauseReason
	stopped bool
}

func (p *inputPause) begin(r pauseReason) {
	p.reasons |= r
	p.stopped = true
}

func (p *inputPause) end(r pauseReason)      { p.reasons &^= r }
func (p *inputPause) has(r pauseReason) bool { return p.reasons&r != 0 }

// resume ends a pause that has no reason left, and reports whether it has done so.
func (p *inputPause) resume() bool {
	if !p.stopped || p.reasons != 0 {
		return false
	}
	p.stopped = false
	return true
}

// pauseAfterPacket returns the error that stops the input behind the bytes that the caller has used.
func (c *conn) pauseAfterPacket(r pauseReason) error {
	c.pause.begin(r)
	return transport.ErrPaused
}

// pauseAndRetry returns the error that stops the input, and has the current packet handled again after the pause.
func (c *conn) pauseAndRetry(r pauseReason) error {
	c.pause.begin(r)
	return errRetryPacket
}

// resumeInput reads from the client again when no reason to pause is left.
func (c *conn) resumeInput(w *worker, sig uint32) {
	if !c.pause.stopped {
		return
	}
	c.endPassedReasons(w, sig)
	if c.pause.resume() {
		w.flush(c)
		c.io.Resume(w.turn)
	}
}

// endPassedReasons ends the reasons that no other step of onWake has ended.
func (c *conn) endPassedReasons(w *worker, sig uint32) {
	if c.pause.has(forCongestion) {
		if c.congestionOver(w) {
			c.pause.end(forCongestion)
		} else {
			c.wakeWhenDrained() // this turn has used up the last request for it
		}
	}
	if sig&sigMemoryFree != 0 && c.pause.has(forMemory) {
		c.pause.end(forMemory)
		c.flags |= flagLargePacket
	}
	if !c.connecting() {
		c.pause.end(forConnect)
	}
	if !c.awaitsAcks() {
		c.pause.end(forAcks)
	}
	if !c.awaitsSubscription() {
		c.pause.end(forSubscription)
	}
}

const (
	// maxStoreCalls is how many subscription changes and PUBRELs of one client may wait for the store.
	maxStoreCalls = 1024
	// maxPendingAcks is how many acknowledgements to one client may wait for the store.
	maxPendingAcks = 4096
)

// pauseIfCongested stops reading from a client that does not read the broker's answers, or that sends faster than the
// store can write. This bounds the memory that one client can occupy.
func (c *conn) pauseIfCongested(w *worker) error {
	if c.state != stOnline || c.dropsRest() {
		return nil
	}
	queued := c.io.Queued()
	if queued >= smallBacklog && w.opts.MaxMemory > 0 { // answers that it does not read take memory, too
		c.s.mu.Lock()
		w.b.memoryQueues.update(c.s)
		c.s.mu.Unlock()
	}
	switch {
	case queued/4 >= w.opts.MaxOutboundBytes && !c.evicted():
	case c.calls != nil && len(c.calls.pending) >= maxStoreCalls:
	case c.s.in != nil && c.s.in.Waiting() >= maxPendingAcks: // 3.x has no Receive Maximum
	case c.outrunsStore(w):
		return c.pauseAfterPacket(forMemory)
	default:
		return nil
	}
	w.flush(c)
	c.wakeWhenDrained()
	return c.pauseAfterPacket(forCongestion)
}

// congestionOver reports whether a congested client may be read from again.
func (c *conn) congestionOver(w *worker) bool {
	if c.io.Queued() >= w.opts.MaxOutboundBytes && !c.evicted() {
		return false
	}
	if c.calls != nil && len(c.calls.pending) >= maxStoreCalls/2 {
		return false
	}
	return c.s.in == nil || c.s.in.Waiting() < maxPendingAcks/2
}

// wakeWhenDrained arranges for a congested connection to be woken once its queued output has been written. It does
// nothing if no output is queued. In that case the store is the cause of the congestion, and will wake the connection.
func (c *conn) wakeWhenDrained() {
	if c.io.Queued() > 0 {
		c.io.NotifyDrained()
	}
}
