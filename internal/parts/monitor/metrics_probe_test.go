package monitor

import (
	"fmt"
	"log/slog"
	"net"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
)

// startBroker returns the address of a broker that accepts every client.
func startBroker(t *testing.T) (address string) {
	t.Helper()
	b, err := broker.New(broker.Options{NoListeners: true, SysInterval: -1, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := b.Listen(broker.Listener{URL: "tcp://127.0.0.1:0"}); err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- b.Serve(t.Context()) }()
	t.Cleanup(func() {
		b.Close()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return strings.TrimPrefix(b.Addresses()[0], "tcp://")
}

// probeEndpoint returns a function that queries a monitor with these modules for status and text.
func probeEndpoint(t *testing.T, modules string) func(query string, headers ...string) (int, string) {
	t.Helper()
	quiet := slog.New(slog.DiscardHandler)
	dir := t.TempDir()
	c, err := monitor.Read(filepath.Join(dir, "monitor.yaml"), []byte(modules),
		monitor.Options{Getenv: func(string) string { return "sesame" }})
	if err != nil {
		t.Fatal(err)
	}
	h, err := series.Open(series.Options{Dir: dir, Logger: quiet})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := h.Close(); err != nil {
			t.Error(err)
		}
	})
	m := &Monitoring{Monitor: monitor.New(c, h, quiet)}
	p := prober(func() *Monitoring { return m }, quiet)
	return func(query string, headers ...string) (int, string) {
		r := httptest.NewRequestWithContext(t.Context(), "GET", "/probe?"+query, nil)
		for _, h := range headers {
			k, v, _ := strings.Cut(h, ": ")
			r.Header.Set(k, v)
		}
		w := httptest.NewRecorder()
		p.ServeHTTP(w, r)
		return w.Code, w.Body.String()
	}
}

func TestProbe(t *testing.T) {
	at := startBroker(t)
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	get := probeEndpoint(t, "modules:\n  - {name: strict, assert: [delivery < 1ns]}\n  - {name: patient, timeouts: {connect: 1h}}\n")
	for _, x := range []struct {
		query, header string
		want          []string // lines, as patterns
	}{
		{
			"target=mqtt://" + at, "", []string{
				`probe_success 1`, `probe_phase_duration_seconds{phase="delivery"} [\d.e-]+`,
				`probe_duration_seconds [\d.e-]+`, `probe_failure{class="timeout"} 0`, `probe_ip_protocol 4`,
			},
		},
		{"module=strict&target=" + at, "", []string{`probe_success 0`, `probe_failure{class="assertion"} 1`}},
		{
			"module=connect&target=" + at + "&debug=true", "Accept-Encoding: gzip",
			[]string{`# .* -> CONNECT 5.0 .*`, `# ok ?`, `probe_success 1`},
		},
		{
			"target=mqtt://127.0.0.1:1&debug=true", "", []string{
				`# connection in the phase tcp: .*refused.*`, `probe_failure{class="connection"} 1`,
			},
		},
		{
			"module=patient&target=" + silent.Addr().String(), "X-Prometheus-Scrape-Timeout-Seconds: 0.2",
			[]string{`probe_success 0`, `probe_failure{class="timeout"} 1`, `probe_duration_seconds (0\.[1-9]|[1-9])[\d.]*`},
		},
	} {
		begin := time.Now()
		status, text := get(x.query, x.header)
		for _, want := range x.want {
			if status != 200 || !regexp.MustCompile(`(?m)^`+want+`$`).MatchString(text) {
				t.Errorf("%s: %d, no line is like %s:\n%s", x.query, status, want, text)
			}
		}
		if took := time.Since(begin); took >= longestProbe {
			t.Errorf("%s takes %v, whatever time the scrape has", x.query, took)
		}
	}
	for query, want := range map[string]string{
		"module=lunch&target=" + at: "there is no such module",
		"":                          "use a URL such as mqtt://localhost",
		"target=unix:///etc/x.sock": "a URL such as",
		"target=gopher://x":         "a URL such as",
		"module=tls&target=" + at:   "requires a URL with mqtts://",
	} {
		if status, text := get(query); status != 400 || !strings.Contains(text, want) {
			t.Errorf("%s: got %d %s, want 400 with %q", query, status, text, want)
		}
	}
	if status, text := get("target="+at, "Sec-Fetch-Site: cross-site"); status != 403 {
		t.Errorf("by a link of another site: %d %s", status, text)
	}
	if status, text := get("target="+at, "X-Prometheus-Scrape-Timeout-Seconds: soon"); status != 400 {
		t.Errorf("a wrong time: %d %s", status, text)
	}
}

// TestProbeKeepsSecrets checks that a module's credentials are sent only to its own targets.
func TestProbeKeepsSecrets(t *testing.T) {
	at := startBroker(t)
	other := startBroker(t)
	get := probeEndpoint(t, fmt.Sprintf(`
modules:
  - {name: garden, targets: ['mqtt://%s'], username: ann, password_env: X, user_properties: {key: "my own"}}
`, at))
	for _, target := range []string{"", "mqtt://" + at, "tcp://" + at, at, "mqtt://eve:x@" + at} {
		status, text := get("module=garden&debug=true&target=" + url.QueryEscape(target))
		if status != 200 || !strings.Contains(text, "\nprobe_success 1\n") {
			t.Errorf("%q: got %d %s, want 200 with probe_success 1", target, status, text)
		}
		if strings.Contains(text, "my own") || strings.Contains(text, "sesame") {
			t.Errorf("the log shows secrets: %s", text)
		}
	}
	for _, target := range []string{
		other, "mqtt://" + other, "ws://" + at, "mqtts://" + at, "mqtt://" + at + "@" + other, "mqtt://localhost:1",
	} {
		if status, text := get("module=garden&target=" + url.QueryEscape(target)); status != 400 ||
			!strings.Contains(text, "it is not in `targets`") {
			t.Errorf("%s: got %d %s, want 400 because the target is not listed", target, status, text)
		}
	}
}

// TestProbesAreBounded checks that a probe beyond the concurrency limit is refused, and accepted when the others have
// ended.
func TestProbesAreBounded(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	get := probeEndpoint(t, "modules: [{name: x}]")
	var run sync.WaitGroup
	var held []net.Conn
	for range maxProbes {
		run.Go(func() {
			if status, text := get("target=" + silent.Addr().String()); status != 200 || !strings.Contains(text, "\nprobe_success 0\n") {
				t.Errorf("got %d %s, want 200 with probe_success 0", status, text)
			}
		})
		c, err := silent.Accept()
		if err != nil {
			t.Fatal(err)
		}
		held = append(held, c)
	}
	if status, text := get("target=" + silent.Addr().String()); status != 503 {
		t.Errorf("one more: %d %s", status, text)
	}
	for _, c := range held {
		c.Close()
	}
	run.Wait()
	if status, text := get("target=mqtt://127.0.0.1:1"); status != 200 {
		t.Errorf("after the runs have ended: got %d %s, want 200", status, text)
	}
}
