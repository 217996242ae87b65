package daemon

import (
	"context"
	"log/slog"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
)

// exitAfter is how long the program keeps running after it has noticed that the store has failed. In this time, metrics
// and alerts can report the failure. The delay also slows the restarts on a disk that keeps failing.
const exitAfter = 20 * time.Second

// exitOnFailure calls fail once the broker needs a restart. Docker and most other supervisors restart only a program
// that exits.
func exitOnFailure(ctx context.Context, log *slog.Logger, healthy func() error, fail func(error)) {
	for range clock.Ticks(ctx.Done(), exitAfter/2) {
		err := healthy()
		if err == nil {
			continue
		}
		if clock.Sleep(ctx, exitAfter) == nil {
			log.Error("the broker stops, because it needs a restart", "err", err)
			fail(err)
		}
		return
	}
}
