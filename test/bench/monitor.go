//go:build linux

package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
)

// tryMonitor measures `myelin monitor` on the generator's core. The plan's clients are the number of probes, and its
// rate is the runs per second.
func tryMonitor(x *trial) error {
	const rounds = 3 // that each probe runs, at least
	n := x.load.Plan.Clients
	every := time.Duration(float64(n) / x.load.Plan.Rate * float64(time.Second))
	m, err := launch(x.ctx, monitorOf(x.p, n, every), Load{}, -1, x.p.setup.Dir)
	if err != nil {
		return err
	}
	defer m.stop()
	for wait := rounds*every + x.t.Settle; ; wait = every {
		if err := clock.Sleep(x.ctx, wait); err != nil {
			return fmt.Errorf("wait for the runs of %d probes: %w%s", n, err, m.said())
		}
		// With fewer runs the result means nothing. Those that a slow machine leaves out count as missed.
		if runs, err := x.readMonitor(m); err != nil || runs >= float64(rounds*n)/2 {
			return err
		}
	}
}

// readMonitor records the figures of a monitor, and returns how often its probes have run.
func (x *trial) readMonitor(m *process) (runs float64, err error) {
	cpu, _, err := m.meter()
	if err != nil {
		return 0, err
	}
	peak, err := m.peak() // before the scrape, which needs memory too
	if err != nil {
		return 0, err
	}
	all, err := scrape(x.ctx, "http://"+m.setup.Addr.String()+"/metrics")
	if err != nil {
		return 0, fmt.Errorf("ask the monitor: %w%s", err, m.said())
	}
	if runs = sum(all["myelin_probe_runs_total"]); runs == 0 {
		return 0, nil
	}
	x.got["missed"], x.got["failed"] = sum(all["myelin_probe_missed_total"]), sum(all["myelin_probe_failures_total"])
	x.got["late"] = bound(all["myelin_monitor_start_delay_seconds"], 0.99) * 1e3
	x.got["cpu"] = cpu.Seconds() * 1e3 / runs
	x.got["peak"] = float64(peak) / 1e6
	return runs, nil
}

// monitorOf is the monitor of the program that p runs, with n probes of p.
func monitorOf(p *process, n int, every time.Duration) Broker {
	return Broker{Name: "monitor", Path: p.path, Command: func(s Setup) ([]string, error) {
		var b bytes.Buffer
		fmt.Fprintf(&b, "http: {listen: %q}\ndefaults: {interval: %v, target: %q}\nprobes:\n", s.Addr, every, p.setup.url())
		for i := range n {
			fmt.Fprintf(&b, "  - name: probe %d\n", i)
		}
		file := filepath.Join(s.Dir, "monitor.yaml")
		return []string{p.path, "monitor", "--config", file}, os.WriteFile(file, b.Bytes(), 0o600)
	}}
}

// scrape reads metrics as Prometheus does.
func scrape(ctx context.Context, url string) (map[string]*dto.MetricFamily, error) {
	q, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	a, err := http.DefaultClient.Do(q)
	if err != nil {
		return nil, err
	}
	defer func() { _ = a.Body.Close() }()
	if a.StatusCode != http.StatusOK {
		return nil, errors.New(a.Status)
	}
	p := expfmt.NewTextParser(model.UTF8Validation)
	return p.TextToMetricFamilies(a.Body)
}

func sum(f *dto.MetricFamily) (n float64) {
	for _, m := range f.GetMetric() {
		n += m.GetCounter().GetValue()
	}
	return n
}

// bound is the end of the bucket that has the quantile q of the one histogram in f.
func bound(f *dto.MetricFamily, q float64) float64 {
	h := f.GetMetric()[0].GetHistogram()
	for _, b := range h.GetBucket() {
		if float64(b.GetCumulativeCount()) >= q*float64(h.GetSampleCount()) {
			return b.GetUpperBound()
		}
	}
	return h.GetSampleSum()
}
