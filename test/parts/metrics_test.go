package parts_test

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
	dto "github.com/prometheus/client_model/go"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/access/auth"
	"github.com/myelin-mqtt/myelin/internal/server/metrics"
)

// options returns the options for a broker with one published message, and a listener whose certificate expires.
func options(t *testing.T) metrics.Options {
	b, err := broker.New(broker.Options{NoListeners: true, DataDir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Close)
	end := func() time.Time { return time.Unix(2_000_000_000, 0) }
	if _, err := b.Listen(broker.Listener{URL: "tcp://127.0.0.1:0", CertificateEnd: end, RevocationEnd: end}); err != nil {
		t.Fatal(err)
	}
	if err := b.Publish(t.Context(), broker.Message{Topic: "t", Payload: []byte("four"), QoS: 1, Retain: true}); err != nil {
		t.Fatal(err)
	}
	gate, err := auth.Open(auth.Options{Methods: []string{auth.Anonymous}, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(gate.Close)
	rules := acl.NewAuthorizer(nil)
	rules.Access(&broker.AccessRequest{Client: &broker.Client{ID: "c"}, Topic: "t"}, nil)
	m := monitorWithRuns(t)
	return metrics.Options{
		Broker: b, Auth: gate.Counts, Rules: rules.Counts, Parts: []func(*metrics.Scrape){m},
		Version: "v1", Logger: slog.New(slog.DiscardHandler),
		LostLines: func() uint64 { return 7 },
		Reloads:   func() metrics.Reloads { return metrics.Reloads{Successful: true, Since: end()} },
	}
}

func fetchMetrics(t *testing.T, o metrics.Options, accept string) (contentType, body string) {
	t.Helper()
	r := httptest.NewRequestWithContext(t.Context(), "GET", "/metrics", nil)
	r.Header.Set("Accept", accept)
	w := httptest.NewRecorder()
	metrics.Handler(o).ServeHTTP(w, r)
	if w.Code != 200 {
		t.Fatalf("got status %d, want 200: %s", w.Code, w.Body)
	}
	return w.Header().Get("Content-Type"), w.Body.String()
}

func TestScrape(t *testing.T) {
	o := options(t)
	_, text := fetchMetrics(t, o, "text/plain")
	for _, want := range []string{
		`myelin_messages_received_total{listener="broker",qos="1"} 1`,
		`myelin_payload_received_bytes_total{listener="broker",qos="1"} 4`,
		`myelin_retained_messages 1`,
		`myelin_log_lines_lost_total 7`,
		`myelin_messages_dropped_total{reason="queue full"} 0`, // a rate needs a starting value
		`myelin_connections_refused_total{reason="not authorized"} 0`,
		`myelin_store_state{state="ok"} 1`,
		`myelin_delivery_duration_seconds_bucket{path="direct",le="+Inf"} 0`,
		`myelin_authentications_total{method="anonymous",result="accepted"} 0`,
		`myelin_authorization_decisions_total{action="publish",result="allowed"} 1`,
		`myelin_authorization_decisions_total{action="subscribe",result="no_rule"} 0`,
		`myelin_tls_certificate_expiry_timestamp_seconds{listener="` + o.Broker.Addresses()[0] + `"} 2e+09`,
		`myelin_tls_revocation_list_expiry_timestamp_seconds{listener="` + o.Broker.Addresses()[0] + `"} 2e+09`,
		`myelin_build_info{goversion=`,
		`process_open_fds `,
		`go_goroutines `,
	} {
		if !strings.Contains(text, "\n"+want) {
			t.Errorf("no line begins with %s", want)
		}
	}
	if strings.Contains(text, "\nmyelin_store_commit_duration_seconds_count 0\n") {
		t.Error("a message was stored, and no commit is counted")
	}
	for accept, want := range map[string]string{
		"application/openmetrics-text;version=1.0.0": "application/openmetrics-text",
		"application/vnd.google.protobuf;proto=io.prometheus.client.MetricFamily;" +
			"encoding=delimited,text/plain": "application/vnd.google.protobuf",
	} {
		if got, _ := fetchMetrics(t, o, accept); !strings.HasPrefix(got, want) {
			t.Errorf("asked for %s, it is %s", want, got)
		}
	}
}

// broken is the response to a client that has closed the connection.
type broken struct{ http.ResponseWriter }

func (broken) Write([]byte) (int, error) { return 0, syscall.EPIPE }

// TestBrokenScrape expects no log lines when a client aborts a scrape.
func TestBrokenScrape(t *testing.T) {
	o := options(t)
	var log strings.Builder
	o.Logger = slog.New(slog.NewTextHandler(&log, nil))
	for _, encoding := range []string{"identity", "gzip"} {
		r := httptest.NewRequestWithContext(t.Context(), "GET", "/metrics", nil)
		r.Header.Set("Accept-Encoding", encoding)
		metrics.Handler(o).ServeHTTP(broken{httptest.NewRecorder()}, r)
	}
	if log.Len() > 0 {
		t.Errorf("got the log %.500q, want nothing logged", &log)
	}
}

// gather returns the metrics by name, after the library has validated them.
func gather(t *testing.T, more ...func(*metrics.Scrape)) map[string]*dto.MetricFamily {
	t.Helper()
	r := prometheus.NewPedanticRegistry()
	o := options(t)
	o.Parts = append(o.Parts, more...)
	r.MustRegister(o.Collector())
	all, err := r.Gather()
	if err != nil {
		t.Fatal(err)
	}
	problems, err := promlint.NewWithMetricFamilies(all).Lint()
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range problems {
		t.Errorf("the linter rejects the metric %s: %s", p.Metric, p.Text)
	}
	byName := map[string]*dto.MetricFamily{}
	for _, m := range all {
		byName[m.GetName()] = m
	}
	return byName
}
