package metrics

import (
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/myelin-mqtt/myelin/internal/base/histogram"
)

// collector is a function that fills each scrape.
type collector func(*scrape)

// Describe implements prometheus.Collector. It sends nothing, because some labels are only known at a scrape.
func (collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (fill collector) Collect(ch chan<- prometheus.Metric) {
	var s scrape
	fill(&s)
	for _, m := range s.metrics {
		for _, x := range m.samples {
			ch <- x
		}
	}
}

// scrape holds the metrics of one answer.
type scrape struct {
	prefix  string // of their names
	metrics []*metric
}

// metric is a metric with its samples. Without samples it is absent from the answer.
type metric struct {
	name, help string
	labels     []string
	octaves    *octaves // nil: it is not a histogram
	desc       *prometheus.Desc
	samples    []prometheus.Metric
}

// metric declares a gauge, or a counter if the name ends in _total.
func (s *scrape) metric(name, help string, labels ...string) *metric {
	m := &metric{name: name, help: help, labels: labels, desc: prometheus.NewDesc(s.prefix+name, help, labels, nil)}
	s.metrics = append(s.metrics, m)
	return m
}

// value declares a metric without labels, and adds its sample.
func (s *scrape) value(name string, v float64, help string) { s.metric(name, help).add(v) }

// histogram declares a histogram.
func (s *scrape) histogram(name string, classic octaves, help string, labels ...string) *metric {
	m := s.metric(name, help, labels...)
	m.octaves = &classic
	return m
}

func (m *metric) counter() bool { return strings.HasSuffix(m.name, "_total") }

// add adds a sample, with a value for each label.
func (m *metric) add(v float64, labels ...string) {
	kind := prometheus.GaugeValue
	if m.counter() {
		kind = prometheus.CounterValue
	}
	x, err := prometheus.NewConstMetric(m.desc, kind, v, labels...)
	if err != nil {
		x = prometheus.NewInvalidMetric(m.desc, err)
	}
	m.samples = append(m.samples, x)
}

// addTime adds a Unix time, unless t is zero.
func (m *metric) addTime(t time.Time, labels ...string) {
	if !t.IsZero() {
		m.add(seconds(t), labels...)
	}
}

func (m *metric) addHistogram(h histogram.Snapshot, labels ...string) {
	m.samples = append(m.samples, &histogramMetric{m.desc, prometheus.MakeLabelPairs(m.desc, labels), h, *m.octaves})
}

func seconds(t time.Time) float64 { return float64(t.UnixMilli()) / 1000 }

func truth(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
