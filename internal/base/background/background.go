// Package background runs goroutines that their owner stops and waits for.
package background

import (
	"context"
	"io"
	"sync"
)

// Wake signals the goroutine that receives from c. It never blocks: if c has no room, the signal is dropped.
func Wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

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

// Await returns the result of f, or ctx.Err() if ctx is done first. It is meant for calls that cannot be interrupted,
// such as reading standard input. An abandoned f may keep running until the program exits, so it must not share memory
// with the caller.
func Await[T any](ctx context.Context, f func() (T, error)) (none T, _ error) {
	if ctx.Err() != nil {
		return none, ctx.Err()
	}
	var result T
	done := make(chan error, 1)
	go func() {
		var err error
		result, err = f()
		done <- err
	}()
	select {
	case err := <-done:
		return result, err
	case <-ctx.Done():
		return none, ctx.Err()
	}
}

// Reader wraps r so that reads fail as soon as ctx is done, even a read that is blocked.
func Reader(ctx context.Context, r io.Reader) io.Reader { return &reader{ctx: ctx, from: r} }

type reader struct {
	ctx  context.Context
	from io.Reader
	own  [64 << 10]byte // an abandoned read must not write to the caller's buffer
}

func (r *reader) Read(b []byte) (int, error) {
	own := r.own[:min(len(b), len(r.own))]
	n, err := Await(r.ctx, func() (int, error) { return r.from.Read(own) })
	return copy(b, own[:n]), err
}
