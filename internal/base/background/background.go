// Package background runs goroutines that their owner stops and waits for.
package background

import (
	"context"
	"sync"
)

// Start runs each task in a goroutine. stop cancels the tasks' context and waits until they have returned. It may be
// called more than once, but not by a task.
func Start(ctx context.Context, tasks ...func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var all sync.WaitGroup
	for _, task := range tasks {
		all.Go(func() { task(ctx) })
	}
	return func() {
		cancel()
		all.Wait()
	}
}
