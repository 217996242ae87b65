package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/myelin-mqtt/myelin/broker"
)

// The names in this file are exported for the tests that generate the metrics reference and check the alerts. These
// tests import the parts, so they live in test/parts.

// Collector returns the collector that Handler uses.
func (o Options) Collector() prometheus.Collector { return collector(o.collect) }

// Declaration describes a metric.
type Declaration struct {
	Name, Kind, Help string
	Labels           []string
}

// DeclareOwn returns a function that declares the metrics of the broker, the given parts and the program, in that
// order.
func DeclareOwn(parts ...func(*Scrape)) func(*Scrape) {
	return func(s *Scrape) {
		s.broker(new(broker.Stats), 0, Options{})
		Options{Parts: parts}.collect(s)
	}
}

// Declarations returns the metrics that a function declares, with or without samples.
func Declarations(declare func(*Scrape)) (all []Declaration) {
	var s Scrape
	declare(&s)
	for _, m := range s.metrics {
		kind := "gauge"
		if m.octaves != nil {
			kind = "histogram"
		} else if m.counter() {
			kind = "counter"
		}
		all = append(all, Declaration{prefix + m.name, kind, m.help, m.labels})
	}
	return all
}
