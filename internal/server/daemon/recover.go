package daemon

import (
	"context"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/part"
)

// ServeAndRecover runs the broker until ctx ends. If the broker fails with an error that a part declares recoverable,
// ServeAndRecover restarts the broker. The restart fails if the previous run did not stop in time, because that run
// still holds the lock on the data directory.
func ServeAndRecover(ctx context.Context, p Process, c config.Config, load func() (config.Config, error)) error {
	for {
		err := Serve(ctx, p, c, load)
		recovers := slices.ContainsFunc(p.Parts, func(x part.Part) bool { return x.Recovers != nil && x.Recovers(err) })
		hasSockets := config.Getenv(p.Env)("LISTEN_FDS") != "" // only a new process gets them again
		if !recovers || hasSockets || ctx.Err() != nil {
			return err
		}
		if c, err = load(); err != nil { // the first settings would undo the reloads
			return err
		}
	}
}
