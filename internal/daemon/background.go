package daemon

import (
	"context"
	"errors"
	"net"
	"net/http"

	"github.com/myelin-mqtt/myelin/internal/background"
)

// httpTask returns a function for background that runs an HTTP server. name is for the log.
func (d *daemon) httpTask(name string, server *http.Server, ln net.Listener) func(context.Context) {
	return func(ctx context.Context) {
		defer background.Start(context.Background(), func(context.Context) {
			if err := server.Serve(ln); !errors.Is(err, http.ErrServerClosed) {
				d.log.Error(name+" ended", "err", err)
			}
		})()
		<-ctx.Done()
		_ = server.Close() // it only closes sockets
	}
}
