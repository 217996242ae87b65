package sink

import (
	"crypto/tls"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/forward"
)

func TestWarningOfUnusedTLS(t *testing.T) {
	for destination, want := range map[string]int{
		"http: {url: 'http://h', ca: a}":                           1,
		"http: {url: 'https://h', ca: a}":                          0,
		"http: {url: 'http://h'}":                                  0,
		"http: {url: {env: HOOK}, ca: a}":                          0,
		"influxdb: {url: 'HTTP://h', database: d, server_name: n}": 1,
		"postgres: {url: 'postgres://h?sslmode=disable', ca: a}":   1,
		"postgres: {url: 'postgres://h', ca: a}":                   0,
	} {
		if got := one(t, "topics: [a], "+destination).Warnings(); len(got) != want {
			t.Errorf("%s: got %v, want %d warnings", destination, got, want)
		}
	}
}

func TestUnusedTLSOfAStoredSink(t *testing.T) {
	var entry yaml.Node
	must(t, entry.Encode(map[string]any{"name": "a", "topics": "a", "http": map[string]any{"url": "http://h"}}))
	for name, want := range map[string]int{"": 0, "h": 1} {
		c, err := ReadStored(&entry, &tls.Config{ServerName: name}, nil)
		must(t, err)
		if got := c.Warnings(); len(got) != want {
			t.Errorf("server name %q: got %v, want %d warnings", name, got, want)
		}
	}
}

func TestStatusShowsUnusedTLS(t *testing.T) {
	s := start(t, "- {name: s, topics: [a], http: {url: 'http://127.0.0.1:1', insecure: true}}")
	s.until(func(x forward.Status) bool { return strings.Contains(x.Warning.What, "does not use TLS") })
}
