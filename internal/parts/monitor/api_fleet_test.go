package monitor

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/control"
	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/alert"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// BenchmarkFleet asks what a web page asks first, of 1000 probes with a history of 30 days: a run every ten minutes in
// the last two, one a day before. One run in a hundred has failed.
func BenchmarkFleet(b *testing.B) {
	const probes = 1000
	quiet := slog.New(slog.DiscardHandler)
	dir := b.TempDir()
	var text strings.Builder
	text.WriteString("probes:\n")
	for i := range probes {
		fmt.Fprintf(&text, "  - {name: p%d, target: 'mqtt://127.0.0.1:1', interval: 10m, labels: {house: h%d}}\n", i, i%10)
	}
	c, err := monitor.Read(filepath.Join(dir, "monitor.yaml"), []byte(text.String()), monitor.Options{})
	if err != nil {
		b.Fatal(err)
	}
	h, err := series.Open(series.Options{Dir: dir, Logger: quiet})
	if err != nil {
		b.Fatal(err)
	}
	defer h.Close() //nolint:errcheck // its folder goes
	now := time.Now().UTC().Truncate(time.Minute)
	for back := 30 * 24 * time.Hour; back > 0; {
		all := make([]probe.Result, probes)
		for i := range all {
			at := now.Add(-back).Add(time.Duration(i) * time.Millisecond)
			r := &all[i]
			*r = probe.Result{Probe: fmt.Sprint("p", i), Kind: "roundtrip", Scheduled: at, Start: at, Target: "mqtt://127.0.0.1:1"}
			if (i+int(back/time.Minute))%100 == 0 {
				r.Class = probe.FailTimeout
				r.Phase = probe.Delivery
				r.Message = "it did not come"
				r.Packets = make([]probe.Packet, 10)
				continue
			}
			for p := range probe.Phases {
				r.Spans = append(r.Spans, probe.Span{Phase: p, Took: time.Duration(1000+i) * time.Microsecond})
			}
		}
		if err := h.Append(all); err != nil {
			b.Fatal(err)
		}
		back -= 10 * time.Minute
		if back > 48*time.Hour {
			back -= 24*time.Hour - 10*time.Minute
		}
	}
	if err := h.Checkpoint(); err != nil {
		b.Fatal(err)
	}
	a, err := alert.New(c.Plan(), alert.Options{Logger: quiet}.WithResults(h))
	if err != nil {
		b.Fatal(err)
	}
	m := monitor.New(c, h, quiet)
	part := &API{Running: func() *Monitoring { return &Monitoring{Monitor: m, Results: h, Alerts: a} }}
	s := api.New(api.Options{Logger: quiet}, part.Extend)
	defer s.Close()
	ln, err := control.Listen(dir)
	if err != nil {
		b.Fatal(err)
	}
	s.Serve(ln)
	caller := api.Local(dir)
	for _, x := range []struct {
		name, operation string
		told            map[string]any
	}{
		{"probes", "probes", nil}, {"problems", "problems", nil}, {"status", "status", nil},
		{"runs", "runs", map[string]any{"failed": true, "back": "30d"}},
		{"timeline of a day by probe and location", "timeline", map[string]any{"by": "probe,location"}},
		{"charts of a day of one probe", "timeline", map[string]any{"probe": "p7", "durations": true, "phases": true, "spread": true}},
		{"summary of one probe", "summary", map[string]any{"probe": "p7"}},
		{"figures of 30 days by probe", "figures", map[string]any{"back": "30d", "by": "probe"}},
		{"figures of a day by house in steps of 15 minutes", "figures", map[string]any{"by": "house", "step": "15m"}},
		{"figures of a day by probe in steps of an hour", "figures", map[string]any{"by": "probe", "step": "1h"}},
	} {
		o, _ := api.Find(api.Table(new(API).Extend), x.operation)
		b.Run(x.name, func(b *testing.B) {
			for b.Loop() {
				var answer map[string]any
				if err := caller.Call(b.Context(), o, x.told, &answer); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
