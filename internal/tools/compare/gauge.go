package compare

import (
	"context"
	"fmt"
	"sync"
)

// gauge is a counter whose value goroutines can wait on. It is safe for concurrent use.
type gauge struct {
	mu      sync.Mutex
	n       int
	changed chan struct{} // closed at the next change; nil if no goroutine waits
}

func (g *gauge) add(d int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.n += d
	if g.changed != nil {
		close(g.changed)
		g.changed = nil
	}
}

func (g *gauge) value() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.n
}

// wait blocks until the predicate ok accepts the gauge's value. If ctx is cancelled first, it returns an error. The
// string argument describes the awaited condition for that error.
func (g *gauge) wait(ctx context.Context, what string, ok func(int) bool) error {
	for {
		g.mu.Lock()
		if ok(g.n) {
			g.mu.Unlock()
			return nil
		}
		if g.changed == nil {
			g.changed = make(chan struct{})
		}
		changed := g.changed
		g.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("wait until %s: %w", what, ctx.Err())
		}
	}
}
