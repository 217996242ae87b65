package daemon

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync"
)

// background runs functions, each in a goroutine, until stop is called. It cancels their context and waits for them.
func background(run ...func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var all sync.WaitGroup
	for _, f := range run {
		all.Go(func() { f(ctx) })
	}
	return func() {
		cancel()
		all.Wait()
	}
}

// httpTask returns a function for background that runs an HTTP server. name is for the log.
func (d *daemon) httpTask(name string, server *http.Server, ln net.Listener) func(context.Context) {
	return func(ctx context.Context) {
		defer background(func(context.Context) {
			if err := server.Serve(ln); !errors.Is(err, http.ErrServerClosed) {
				d.log.Error(name+" ended", "err", err)
			}
		})()
		<-ctx.Done()
		_ = server.Close() // it only closes sockets
	}
}
