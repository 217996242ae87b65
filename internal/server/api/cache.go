package api

import (
	"sync"
	"time"
)

// cache holds a value while there are requests for it, and then frees it. The zero value is ready.
type cache[T any] struct {
	mu    sync.Mutex // guards the fields below
	value T
	timer *time.Timer
}

// keepFor resets the cache's timer, so that the value is freed after the given duration. The caller holds mu.
func (c *cache[T]) keepFor(life time.Duration) {
	if c.timer == nil {
		c.timer = time.AfterFunc(life, c.forget)
	}
	c.timer.Reset(life)
}

// forget frees the value and stops the timer.
func (c *cache[T]) forget() {
	c.mu.Lock()
	defer c.mu.Unlock()
	var zero T
	c.value = zero
	if c.timer != nil {
		c.timer.Stop()
	}
}
