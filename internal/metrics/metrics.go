// Package metrics exports the metrics of a broker and of a monitor to Prometheus: as text, or with native histograms
// as protobuf. Each metric is a row of the tables in table.go and monitor.go, which also generate
// docs/reference/metrics.md. The broker and the monitor do the counting; a scrape only reads it.
package metrics

import (
	"log/slog"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/acl"
	"github.com/myelin-mqtt/myelin/internal/auth"
	"github.com/myelin-mqtt/myelin/internal/cluster"
	"github.com/myelin-mqtt/myelin/internal/histogram"
	"github.com/myelin-mqtt/myelin/internal/leaf"
)

// Options configure the exported metrics.
type Options struct {
	Broker  *broker.Broker // nil: only a monitor
	Cluster *cluster.Node  // nil: the broker runs alone
	Leaf    *leaf.Link     // nil: the broker is not a leaf
	// Auth counts authentications. nil: there is no authentication.
	Auth func() []auth.Count
	// Rules counts decisions of the access rules. nil: there are none.
	Rules func() []acl.Count
	// Reloads returns the state of the configuration file. nil: it is never reloaded.
	Reloads func() Reloads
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
	if o.Monitor != nil {
		r.MustRegister(&about{o.Monitor})
	}
	r.MustRegister(newCollector(o), collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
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

// figures are the values of one scrape.
type figures struct {
	broker.Stats
	inflight int
	cluster  cluster.Figures
	leaf     leaf.Status
	auth     []auth.Count
	rules    []acl.Count
	reloads  *Reloads // nil: no reloads
	version  string
	watched  watched
}

// collector contains the tables of what runs in this program.
type collector struct {
	o     Options
	rows  []metric
	descs []*prometheus.Desc // one for each row
}

func newCollector(o Options) *collector {
	c := &collector{o: o}
	if o.Broker != nil {
		c.rows = append(c.rows, table...)
	}
	if o.Leaf != nil {
		c.rows = append(c.rows, leafTable...)
	}
	if o.Cluster != nil {
		c.rows = append(c.rows, clusterTable...)
	}
	if o.Monitor != nil {
		c.rows = append(c.rows, monitorTable...)
	}
	c.rows = append(c.rows, commonTable...)
	for _, m := range c.rows {
		c.descs = append(c.descs, prometheus.NewDesc(prefix+m.name, m.help, m.labels, nil))
	}
	return c
}

// Describe implements prometheus.Collector.
func (c *collector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range c.descs {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (c *collector) Collect(ch chan<- prometheus.Metric) {
	f := &figures{version: c.o.Version}
	if c.o.Broker != nil {
		f.Stats, f.inflight = c.o.Broker.Stats(), c.o.Broker.Inflight()
	}
	if c.o.Leaf != nil {
		f.leaf = c.o.Leaf.Status()
	}
	if c.o.Cluster != nil {
		f.cluster = c.o.Cluster.Figures()
	}
	if c.o.Auth != nil {
		f.auth = c.o.Auth()
	}
	if c.o.Rules != nil {
		f.rules = c.o.Rules()
	}
	if c.o.Reloads != nil {
		r := c.o.Reloads()
		f.reloads = &r
	}
	if c.o.Monitor != nil {
		f.watched = watch(c.o.Monitor())
	}
	for i, m := range c.rows {
		d := c.descs[i]
		if m.histogram != nil {
			m.histogram(f, func(h histogram.Snapshot, labels ...string) {
				ch <- &histogramMetric{d, prometheus.MakeLabelPairs(d, labels), h, m.octaves}
			})
			continue
		}
		kind := prometheus.GaugeValue
		if m.counter() {
			kind = prometheus.CounterValue
		}
		m.read(f, func(v float64, labels ...string) {
			x, err := prometheus.NewConstMetric(d, kind, v, labels...)
			if err != nil {
				x = prometheus.NewInvalidMetric(d, err)
			}
			ch <- x
		})
	}
}
