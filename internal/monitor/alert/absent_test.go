package alert

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// TestValueThatAProbeDoesNotHave: a rule for all probes says nothing about one without the value, and the log says so
// once. An alert that fires stays until the value is there again.
func TestValueThatAProbeDoesNotHave(t *testing.T) {
	startWithRule(t, &Rule{Name: "cold", When: `value("payload.cold") < 15`}, 0, func(t *testing.T, w *world, x *inbox) {
		var log bytes.Buffer
		w.e.o.Logger = slog.New(slog.NewTextHandler(&log, nil))
		for range 5 {
			w.observeRun(func(*probe.Result) {})
			time.Sleep(groupWait)
		}
		wants(t, "without the value", x.take())
		if n := strings.Count(log.String(), "does not apply to a probe"); n != 1 || strings.Contains(log.String(), "cannot judge") {
			t.Errorf("the log has %d lines about it:\n%s", n, &log)
		}
		w.observeRun(func(r *probe.Result) { r.Values = map[string]float64{"payload.cold": 3} })
		time.Sleep(groupWait)
		wants(t, "with the value", x.take(), "CRITICAL: p (cold)")
	})
}
