package broker

import (
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// storeCalls tracks a connection's pending store operations other than PUBLISH: subscription changes and PUBRELs. The
// client gets its answers in the order of the calls.
type storeCalls struct {
	mu      sync.Mutex
	results []storeResult // left by other goroutines, guarded by mu

	// Only the connection's owner uses the rest.
	pending         []pendingCall
	lastToken       uint64
	kept            *keptAnswers // see askFilter
	reauthorization *time.Timer  // see retryReauthorization
	partial         *begunSubscribe
	subscribes      int       // how many of the pending calls are for a SUBSCRIBE
	unsubscribes    int       // and for an UNSUBSCRIBE
	retainedQueued  []string  // see recordRetainedQueued
	suspensionsWait bool      // see continueSuspensions
	takeover        *takeover // nil without flagEvicted
	storeWaits      uint8     // see waitsForCommit

	// leaving has the filters of the client's unanswered UNSUBSCRIBEs, except those that it has subscribed to again.
	leaving map[string]bool
}

type storeResult struct {
	token uint64
	err   error
}

func tokensOf(results []storeResult) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		for _, r := range results {
			if !yield(r.token) {
				return
			}
		}
	}
}

type pendingCall struct {
	token uint64
	then  func(w *worker, err error) error
	done  bool
	err   error
}

// ensureCalls returns c.calls, and creates it if necessary.
func (c *conn) ensureCalls() *storeCalls {
	if c.calls == nil {
		c.calls = new(storeCalls)
	}
	return c.calls
}

// callStore starts a store operation by calling the function begin. It runs the second callback once this operation and
// all earlier operations have finished, which may be before callStore returns.
func (c *conn) callStore(w *worker, begin func(tok uint64) (done bool), then func(w *worker, err error) error) error {
	a := c.ensureCalls()
	a.lastToken++
	tok := a.lastToken
	done := begin(tok)
	if done && len(a.pending) == 0 {
		return then(w, nil)
	}
	a.pending = append(a.pending, pendingCall{token: tok, then: then, done: done})
	return nil
}

// Done implements store.Completer. It may be called from any goroutine.
func (c *conn) Done(tok uint64, err error) {
	a := c.calls
	a.mu.Lock()
	a.results = append(a.results, storeResult{tok, err})
	a.mu.Unlock()
	c.signal(sigStoreDone)
}

// finishStoreCalls runs the callbacks of the store operations that have finished, in the order of the calls.
func (c *conn) finishStoreCalls(w *worker) error {
	a := c.calls
	a.mu.Lock()
	results := a.results
	a.results = nil
	a.mu.Unlock()
	for _, r := range results {
		if i := slices.IndexFunc(a.pending, func(p pendingCall) bool { return p.token == r.token }); i >= 0 {
			a.pending[i].done = true
			a.pending[i].err = r.err
		}
	}
	for len(a.pending) > 0 && a.pending[0].done {
		p := a.pending[0]
		a.pending = slices.Delete(a.pending, 0, 1)
		if p.err == store.ErrSessionLost {
			return c.yieldSession(w)
		}
		if err := p.then(w, p.err); err != nil {
			return err
		}
	}
	return nil
}
