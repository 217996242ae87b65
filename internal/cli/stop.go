package cli

import (
	"context"
	"io"
	"os"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/internal/base/background"
)

// graceKey is the context key for a command's shutdown grace period. The value is an *atomic.Int64 of nanoseconds.
type graceKey struct{}

// stoppable calls the function run and returns its exit code. After ctx is cancelled, the function has the grace period
// to finish; then stoppable returns without it. The limit is needed because a context cannot interrupt a write to a
// full pipe, the opening of a named pipe, or a long computation.
func stoppable(ctx context.Context, grace time.Duration, run func(context.Context) int) int {
	var limit atomic.Int64
	limit.Store(int64(grace))
	code := make(chan int, 1)
	go func() { code <- run(context.WithValue(ctx, graceKey{}, &limit)) }()
	select {
	case c := <-code:
		return c
	case <-ctx.Done():
	}
	select {
	case c := <-code:
		return c
	case <-time.After(time.Duration(limit.Load())):
		return exitInterrupted // without a message, because standard error may be what blocks
	}
}

// NeedsToStop sets how long the current command may keep running after a signal. A command calls it if its cleanup can
// take longer than Process.Grace.
func NeedsToStop(ctx context.Context, grace time.Duration) {
	if limit, ok := ctx.Value(graceKey{}).(*atomic.Int64); ok {
		limit.Store(int64(grace))
	}
}

// openInput opens a file for reading. Opening a named pipe blocks until there is a writer, so it gives up when ctx is
// cancelled.
func openInput(ctx context.Context, name string) (*os.File, error) {
	return background.Await(ctx, func() (*os.File, error) { return os.Open(name) })
}

// stdin returns the command's standard input, wrapped so that a signal interrupts a blocked read.
func stdin(c *cobra.Command) io.Reader { return background.Reader(c.Context(), c.InOrStdin()) }
