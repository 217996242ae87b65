// Package metrics exports the metrics of a broker and of a monitor to Prometheus: as text, or with native histograms
// as protobuf. Each metric is declared where its value is read, as in broker.go. These declarations also generate
// docs/reference/metrics.md. The broker and the monitor do the counting; a scrape only reads it.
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
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/internal/forward/bridge"
	"github.com/myelin-mqtt/myelin/internal/server/cluster"
)

// Options configure the exported metrics.
type Options struct {
	Broker   *broker.Broker // nil: only a monitor
	Cluster  *cluster.Node  // nil: the broker runs alone
	Forwards *forward.Set   // nil: no broker
	Leaf     *bridge.Link   // nil: the broker is not a leaf
	// Waiting stands in for Broker and Cluster until the node has joined.
	Waiting *cluster.Waiting
	// Auth counts authentications. nil: there is no authentication.
	Auth func() []auth.Count
	// Rules counts decisions of the access rules. nil: there are none.
	Rules func() []acl.Count
	// Reloads returns the state of the configuration file. nil: it is never reloaded.
	Reloads func() Reloads
	// LostLines counts the lines that the log could not write. It can be nil.
	LostLines func() uint64
	// LostSpans counts the spans that have not reached the collector, or that it has rejected. It can be nil.
	LostSpans func() uint64
	// Monitor returns the monitor in this program. It can be nil, or return nil.
	Monitor func() *Monitoring
	Version string // of the program
	Logger  *slog.Logger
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
	r.MustRegister(collector(o.collect), collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	h := promhttp.HandlerFor(r, promhttp.HandlerOpts{
		EnableOpenMetrics: true, MaxRequestsInFlight: maxScrapes, ErrorHandling: promhttp.ContinueOnError,
		ErrorLog: slog.NewLogLogger(o.Logger.Handler(), slog.LevelError),
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { h.ServeHTTP(response{w}, r) })
}

// response hides write errors from promhttp, which would log one for each metric when a client closes the connection.
type response struct{ http.ResponseWriter }

func (r response) Write(b []byte) (int, error) {
	_, _ = r.ResponseWriter.Write(b) // the client is gone
	return len(b), nil
}

const prefix = "myelin_"

// collect reads the metrics of what runs in this program.
func (o Options) collect(s *scrape) {
	s.prefix = prefix
	if o.Broker != nil {
		s.broker(new(o.Broker.Stats()), o.Broker.Inflight(), o)
	}
	if o.Cluster != nil {
		s.cluster(o.Cluster.Figures())
	}
	if o.Waiting != nil {
		s.cluster(o.Waiting.Figures())
	}
	if o.Leaf != nil {
		s.leaf(o.Leaf.Status())
	}
	if o.Forwards != nil {
		s.forwards(o.Forwards.Statuses())
	}
	if o.Monitor != nil {
		if m := o.Monitor(); m != nil {
			s.monitor(m)
		}
	}
	lost := s.metric("log_lines_lost_total", "Log lines that were not written, because their reader was slow or gone, or the disk full.")
	if o.LostLines != nil {
		lost.add(float64(o.LostLines()))
	}
	spans := s.metric("tracing_spans_lost_total", "Spans that the collector has rejected, or that did not reach it. The log says why.")
	if o.LostSpans != nil {
		spans.add(float64(o.LostSpans()))
	}
	build := s.metric("build_info", "1, with the version as labels.", "version", "goversion")
	build.add(1, o.Version, runtime.Version())
}
