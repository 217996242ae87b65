package metrics

import (
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/myelin-mqtt/myelin/internal/base/histogram"
)

// collector is a function that fills each scrape.
type collector func(*Scrape)

// Describe implements prometheus.Collector. It sends nothing, because some labels are only known at a scrape.
func (collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (fill collector) Collect(ch chan<- prometheus.Metric) {
	var s Scrape
	fill(&s)
	for _, m := range s.metrics {
		for _, x := range m.samples {
			ch <- x
		}
	}
}

// Scrape collects the metrics for one response to Prometheus.
type Scrape struct {
	prefix  string // of their names
	metrics []*Metric

	certificateEnd, certificateFault *Metric // the broker and a part share them
}

// Metric is a metric with its samples. Without samples it is absent from the answer.
type Metric struct {
	name, help string
	labels     []string
	octaves    *Octaves // nil: it is not a histogram
	desc       *prometheus.Desc
	samples    []prometheus.Metric
}

// Metric declares a gauge, or a counter if the name ends in _total.
func (s *Scrape) Metric(name, help string, labels ...string) *Metric {
	m := &Metric{name: name, help: help, labels: labels, desc: prometheus.NewDesc(s.prefix+name, help, labels, nil)}
	s.metrics = append(s.metrics, m)
	return m
}

// Value declares a metric without labels, and adds its sample.
func (s *Scrape) Value(name string, v float64, help string) { s.Metric(name, help).Add(v) }

// Histogram declares a histogram.
func (s *Scrape) Histogram(name string, classic Octaves, help string, labels ...string) *Metric {
	m := s.Metric(name, help, labels...)
	m.octaves = &classic
	return m
}

func (m *Metric) counter() bool { return strings.HasSuffix(m.name, "_total") }

// Add adds a sample, with a value for each label.
func (m *Metric) Add(v float64, labels ...string) {
	kind := prometheus.GaugeValue
	if m.counter() {
		kind = prometheus.CounterValue
	}
	x, err := prometheus.NewConstMetric(m.desc, kind, v, validLabels(labels)...)
	if err != nil {
		x = prometheus.NewInvalidMetric(m.desc, err)
	}
	m.samples = append(m.samples, x)
}

// AddTime adds a Unix time, unless t is zero.
func (m *Metric) AddTime(t time.Time, labels ...string) {
	if !t.IsZero() {
		m.Add(Seconds(t), labels...)
	}
}

// AddHistogram adds the sample of a histogram.
func (m *Metric) AddHistogram(h histogram.Snapshot, labels ...string) {
	m.samples = append(m.samples, &histogramMetric{m.desc, prometheus.MakeLabelPairs(m.desc, validLabels(labels)), h, *m.octaves})
}

// validLabels returns the values in UTF-8, because one invalid label would fail the whole scrape.
func validLabels(values []string) []string {
	valid := make([]string, len(values))
	for i, v := range values {
		valid[i] = strings.ToValidUTF8(v, "\uFFFD")
	}
	return valid
}

// Seconds returns a time in Unix seconds.
func Seconds(t time.Time) float64 { return float64(t.UnixMilli()) / 1000 }

// Truth returns 1 for true, and 0 for false.
func Truth(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
