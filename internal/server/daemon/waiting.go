package daemon

import (
	"context"
	"fmt"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/cluster"
	"github.com/myelin-mqtt/myelin/internal/server/metrics"
)

// A node that waits tells systemd so at this interval, and asks for this much more time. A restart would not help it.
const (
	waitingStatusEvery = time.Second
	waitingExtension   = time.Minute
)

// openWaitingWeb starts the HTTP server of a node that has no broker yet. openWeb takes over its connections.
func (d *daemon) openWaitingWeb(ctx context.Context, w *cluster.Waiting) error {
	c := d.started
	s := api.New(api.Options{Waiting: w, Logger: d.log, Tokens: TokenFile(c), Public: publicPaths(c.HTTP.Open), Version: d.version})
	s.Handle("GET /metrics", api.Open, metrics.Handler(metrics.Options{
		Waiting: w, Version: d.version, Logger: d.log, LostLines: d.lostLines,
	}))
	d.waitingWeb = s
	return httpEndpoints{c, webDefault, d.web, d.log, d.env}.open(ctx, s)
}

// notifyWaiting tells systemd what the node waits for, until the returned function is called.
func (d *daemon) notifyWaiting(ctx context.Context, w *cluster.Waiting) (stop func()) {
	return background.Start(ctx, func(ctx context.Context) {
		for range clock.Ticks(ctx.Done(), waitingStatusEvery) {
			d.notify(fmt.Sprint("STATUS=", w.Reason()), fmt.Sprint("EXTEND_TIMEOUT_USEC=", waitingExtension.Microseconds()))
		}
	})
}
