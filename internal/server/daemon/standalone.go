package daemon

import (
	"context"
	"log/slog"
	"os"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/metrics"
)

// Web describes the HTTP server of a command that runs without a broker. Its settings, tokens and control socket work
// as they do for a broker.
type Web struct {
	Config  config.Config // for the data directory and section http
	Address string        // if `http.listen` is auto
	Log     *Log
	Env     []string // NAME=value
	Version string
	Extend  []func(*api.Options) // see part.Extensions
	Metrics func(*metrics.Scrape)
}

// CheckWeb checks the certificate of an HTTP server that runs without a broker.
func CheckWeb(c config.Config, log *slog.Logger) error {
	_, _, err := openCerts(c, nil, log)
	return err
}

// ServeWeb starts an HTTP server that runs without a broker.
func ServeWeb(ctx context.Context, w Web) (stop func(), err error) {
	c := w.Config
	log := w.Log.Logger
	_, certs, err := openCerts(c, nil, log)
	if err != nil {
		return nil, err
	}
	s := api.New(api.Options{
		Logger: log, Tokens: TokenFile(c), Logins: loginFile(c), Public: publicPaths(c.HTTP.Open), Version: w.Version, Data: c.Data,
		PublicURL: c.HTTP.PublicURL,
	}, w.Extend...)
	s.Handle("GET /metrics", api.Open, metrics.Handler(metrics.Options{
		Parts: []func(*metrics.Scrape){w.Metrics}, Version: w.Version, Logger: log, LostLines: w.Log.queue.lost.Load,
	}))
	if err := (httpEndpoints{c, w.Address, certs, log, w.Env, machineAddresses}).open(ctx, s); err != nil {
		return nil, err
	}
	if certs == nil {
		return s.Close, nil
	}
	stopWatching := background.Start(ctx, certs.Watch)
	return func() {
		s.Close()
		stopWatching()
	}, nil
}

// LimitMemory sets the Go memory limit from the control group, for a command that runs without a broker.
func LimitMemory(env []string) (undo func()) { return limitMemory(config.Config{}, env, os.DirFS("/")) }
