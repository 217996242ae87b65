package daemon

import (
	"context"
	"errors"

	"github.com/myelin-mqtt/myelin/internal/server/cluster"
	"github.com/myelin-mqtt/myelin/internal/server/cluster/mesh"
	"github.com/myelin-mqtt/myelin/internal/server/config"
)

// ServeAndRecover is Serve, but a node that finds its files damaged starts again, and so recovers from the others. If
// the run before has not ended in time, it still locks the data directory, and that start fails.
func ServeAndRecover(ctx context.Context, p Process, c config.Config, load func() (config.Config, error)) error {
	for {
		err := Serve(ctx, p, c, load)
		damaged := errors.Is(err, cluster.ErrMustRecover) || errors.Is(err, mesh.ErrDamaged)
		hasSockets := config.Getenv(p.Env)("LISTEN_FDS") != "" // only a new process gets them again
		if !damaged || hasSockets || ctx.Err() != nil {
			return err
		}
		if c, err = load(); err != nil { // the first settings would undo the reloads
			return err
		}
	}
}
