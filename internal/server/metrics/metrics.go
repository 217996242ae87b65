// Package metrics exports the metrics of the broker and of the parts to Prometheus: as text, or with native histograms
// as protobuf. Each metric is declared where its value is read, as in broker.go. These declarations also generate
// docs/reference/metrics.md. The broker and the parts do the counting; a scrape only reads it.
package metrics

import (
	"log/slog"
	"net/http"
	"runtime"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/access/auth"
)

// Options configure the exported metrics.
type Options struct {
	Broker *broker.Broker // nil: only a monitor
	// Parts add the metrics of the parts of the program.
	Parts []func(*Scrape)
	// Auth counts authentications. nil: there is no authentication.
	Auth func() []auth.Count
	// Rules counts decisions of the access rules. nil: there are none.
	Rules func() []acl.Count
	// Reloads returns the state of the configuration file. nil: it is never reloaded.
	Reloads func() Reloads
	// LostLines counts the lines that the log could not write. It can be nil.
	LostLines func() uint64
	Version   string // of the program
	Logger    *slog.Logger
}

// Reloads is the state of the configuration file.
type Reloads struct {
	Successful bool      // whether the last reload succeeded
	Since      time.Time // when the current configuration was read
	Failed     uint64    // number of failed reloads since the start
}

// maxScrapes limits concurrent scrapes.
const maxScrapes = 4

// Handler returns the handler for scrapes.
func Handler(o Options) http.Handler {
	r := prometheus.NewRegistry()
	r.MustRegister(o.Collector(), collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	h := promhttp.HandlerFor(r, promhttp.HandlerOpts{
		EnableOpenMetrics: true, MaxRequestsInFlight: maxScrapes, ErrorHandling: promhttp.ContinueOnError,
		ErrorLog: slog.NewLogLogger(o.Logger.Handler(), slog.LevelError),
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { h.ServeHTTP(response{w}, r) })
}

// ServeOnce answers a request with only the metrics that fill adds. Their names have no prefix.
func ServeOnce(w http.ResponseWriter, r *http.Request, log *slog.Logger, compress bool, fill func(*Scrape)) {
	all := prometheus.NewRegistry()
	all.MustRegister(collector(fill))
	promhttp.HandlerFor(all, promhttp.HandlerOpts{
		DisableCompression: !compress, ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelError),
	}).ServeHTTP(w, r)
}

// response is a ResponseWriter that hides write errors from promhttp. Otherwise promhttp would log an error for every
// metric when a client closes the connection.
type response struct{ http.ResponseWriter }

func (r response) Write(b []byte) (int, error) {
	_, _ = r.ResponseWriter.Write(b) // the client is gone
	return len(b), nil
}

const prefix = "myelin_"

// collect reads the metrics of what runs in this program.
func (o Options) collect(s *Scrape) {
	s.prefix = prefix
	if o.Broker != nil {
		s.broker(new(o.Broker.Stats()), o.Broker.Inflight(), o)
	}
	for _, part := range o.Parts {
		part(s)
	}
	lost := s.Metric("log_lines_lost_total", "Log lines lost because the reader was slow or gone, or the disk was full.")
	if o.LostLines != nil {
		lost.Add(float64(o.LostLines()))
	}
	build := s.Metric("build_info", "Always 1, with the version in labels.", "version", "goversion")
	build.Add(1, o.Version, runtime.Version())
}
