package auth

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"
)

const (
	breakerFailures = 5           // in a row
	breakerPause    = time.Second // between two requests to a service that keeps failing
)

// breaker spares a service that is away. After several failures in a row, it lets one request pass each second, in the
// order of their arrival. The other requests wait until the service answers.
type breaker struct {
	mu      sync.Mutex
	failed  int
	cause   error         // of the last failure
	turns   *time.Ticker  // during a pause, each tick goes to the request that has waited longest
	resumed chan struct{} // closed at the end of a pause; nil without a pause
}

// awaitTurn waits until a request may be sent. It returns false if ctx ends first.
func (b *breaker) awaitTurn(ctx context.Context) bool {
	b.mu.Lock()
	turns := b.turns
	resumed := b.resumed
	b.mu.Unlock()
	if resumed == nil {
		return true
	}
	select {
	case <-ctx.Done():
		return false
	case <-resumed:
		return true
	case <-turns.C:
		return true
	}
}

// record records the result of a request.
func (b *breaker) record(isAway bool, err error, log *slog.Logger) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !isAway {
		if b.resumed != nil {
			log.Info("authentication service works again")
			b.turns.Stop()
			close(b.resumed)
		}
		b.resumed = nil
		b.failed = 0
		return
	}
	b.cause = err
	b.failed++
	if b.failed == breakerFailures {
		b.resumed = make(chan struct{})
		b.turns = time.NewTicker(breakerPause)
		log.Error("authentication service keeps failing, and gets one request a second", "err", err)
	}
}

// whyPaused returns nil unless requests are paused.
func (b *breaker) whyPaused() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.resumed == nil {
		return nil
	}
	return fmt.Errorf("the service keeps failing: %v", b.cause)
}
