package monitor

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/server/metrics"
)

const (
	// maxProbes limits the concurrent runs of the /probe handler.
	maxProbes = 32
	// forAnswer is the part of a scrape's timeout that is reserved for the answer.
	forAnswer = 500 * time.Millisecond
	// longestProbe is the maximum duration of a run for /probe. It is below the HTTP server's time limit for a
	// response.
	longestProbe = 50 * time.Second
)

// prober runs a probe for each request, like Prometheus' blackbox_exporter: /probe?target=mqtt://host&module=roundtrip.
// With debug=true the log of the run precedes the metrics.
func prober(m func() *Monitoring, log *slog.Logger) http.Handler {
	free := make(chan struct{}, maxProbes)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		q := r.URL.Query()
		if from := r.Header.Get("Sec-Fetch-Site"); from != "" && from != "none" && from != "same-origin" {
			http.Error(w, "links from other sites cannot run a probe: open the address directly", http.StatusForbidden)
			return
		}
		x := m()
		if x == nil {
			http.Error(w, "no monitor is running here", http.StatusServiceUnavailable)
			return
		}
		most, err := timeFor(r)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		select {
		case free <- struct{}{}:
			defer func() { <-free }()
		default:
			http.Error(w, fmt.Sprintf("%d probes are running, which is the limit", maxProbes), http.StatusServiceUnavailable)
			return
		}
		result, err := x.Monitor.Try(r.Context(), cmp.Or(q.Get("module"), "roundtrip"), q.Get("target"), most)
		if err != nil {
			http.Error(w, refusal(err), http.StatusBadRequest)
			return
		}
		debug := q.Get("debug") == "true"
		if debug {
			r.Header.Del("Accept") // debug output is always text
			w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
			_, _ = w.Write([]byte(journal(&result))) // fails only if the client is gone
		}
		metrics.ServeOnce(w, r, log, !debug, func(s *metrics.Scrape) { addResult(s, &result) })
	})
}

// timeFor returns the time limit of a run, which is less than the timeout of the scrape.
func timeFor(r *http.Request) (time.Duration, error) {
	v := r.Header.Get("X-Prometheus-Scrape-Timeout-Seconds")
	if v == "" {
		return longestProbe, nil
	}
	s, err := strconv.ParseFloat(v, 64)
	if err != nil || !(s > 0) {
		return 0, fmt.Errorf("X-Prometheus-Scrape-Timeout-Seconds: %.20q is not a time", v)
	}
	all := time.Duration(min(s, longestProbe.Seconds()) * float64(time.Second))
	return max(all-forAnswer, all/2), nil
}

// refusal returns the response text for an error that prevented a run.
func refusal(err error) string {
	var faults fault.Faults
	switch {
	case errors.Is(err, monitor.ErrNoModule):
		return err.Error() + ": `modules` in the monitor's file lists them; each kind of probe, such as roundtrip, is also a module"
	case errors.As(err, &faults):
		return faults.Error()
	}
	return err.Error()
}

// addResult adds the metrics of a run. Where blackbox_exporter has the same metric, the name is the same.
func addResult(s *metrics.Scrape, r *probe.Result) {
	s.Value("probe_success", metrics.Truth(r.Class == probe.OK), "1 if the run succeeded.")
	took, _ := r.Took(probe.Total)
	s.Value("probe_duration_seconds", max(took, r.FailedAfter).Seconds(), "Duration of the run, even if it failed.")
	phases := s.Metric("probe_phase_duration_seconds", "Duration of each completed phase.", "phase")
	for p := range probe.Phases {
		if took, ok := r.Took(p); ok {
			phases.Add(took.Seconds(), p.String())
		}
	}
	if took, ok := r.Took(probe.DNS); ok {
		s.Value("probe_dns_lookup_time_seconds", took.Seconds(), "Duration of the DNS lookup.")
	}
	classes := s.Metric("probe_failure", "1 for the failure class.", "class")
	for c := probe.OK + 1; c < probe.Classes; c++ {
		classes.Add(metrics.Truth(r.Class == c), c.String())
	}
	if r.Code != nil {
		s.Value("probe_mqtt_reason_code", float64(*r.Code), "Reason code of the refusal.")
	}
	s.Metric("probe_ssl_earliest_cert_expiry", "When the first certificate in the server's chain expires, in Unix time.").
		AddTime(r.CertificateEnd)
	if host, _, err := net.SplitHostPort(r.Address); err == nil {
		s.Value("probe_ip_protocol", map[bool]float64{true: 6, false: 4}[strings.Contains(host, ":")], "4 or 6.")
	}
	values := s.Metric("probe_value", "Values from the payload and the kind of probe, such as payload.temperature.", "name")
	for name, v := range r.Values {
		values.Add(v, strings.ToValidUTF8(name, "?"))
	}
}

// journal returns a log of the run, formatted as comment lines in the Prometheus text format.
func journal(r *probe.Result) string {
	var b strings.Builder
	line := func(format string, args ...any) {
		text := strings.TrimRight(fmt.Sprintf(format, args...), " ")
		b.WriteString("# " + phrase.Printable(text) + "\n") // text from a server must not start a new line
	}
	line("%s, %s at %s, MQTT %s", r.Kind, r.Target, r.Address, r.Version)
	spans := slices.SortedStableFunc(slices.Values(r.Spans), func(a, b probe.Span) int { return cmp.Compare(a.Begin, b.Begin) })
	for _, s := range spans {
		line("%9.2f ms  %-10v took %.2f ms", s.Begin.Seconds()*1e3, s.Phase, s.Took.Seconds()*1e3)
	}
	for _, p := range r.Packets {
		line("%s", p)
	}
	if r.Class == probe.OK {
		line("ok %s", r.Message)
	} else {
		line("%v in the phase %v: %s", r.Class, r.Phase, r.Message)
		line("hint: %s", r.Hint)
	}
	return b.String()
}
