package diagnosis

import (
	"context"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/observe/otlp"
	"github.com/myelin-mqtt/myelin/internal/observe/tap"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/metrics"
)

// exportSpans sends spans of traced messages to the collector, if there is one.
func (s *service) exportSpans(context.Context) (stop func(), err error) {
	address := config.Of[Settings](s.Started).URL
	if address == "" {
		return func() {}, nil
	}
	e := otlp.New(address, s.Version)
	lost := 0
	var logged time.Time
	var last error
	report := func() {
		s.Log.Warn("the collector does not accept spans", "url", config.HideInURLs(address), "err", last, "lost", lost)
		logged = time.Now()
		lost = 0
	}
	failed := func(err error, spans int) {
		s.LostSpans.Add(uint64(spans))
		lost += spans
		last = err
		if time.Since(logged) > time.Minute {
			report()
		}
	}
	spans := tap.NewSpans(e.Add)
	t := tap.NewTracer("#", spans.Step)
	t.OnlyTraced = true
	untap := s.Broker.Tap(t.Observe)
	unobserve := s.Broker.Observe(t.ObserveLoss)
	stopSending := background.Start(context.Background(), func(ctx context.Context) { e.Run(ctx, failed) })
	return func() {
		untap()
		unobserve()
		stopSending()
		if lost > 0 {
			report()
		}
	}, nil
}

// Metrics adds the counter of lost spans.
func (a *API) Metrics(s *metrics.Scrape) {
	spans := s.Metric("tracing_spans_lost_total", "Spans that the collector rejected or did not receive. See the log for the reason.")
	spans.Add(float64(a.LostSpans.Load()))
}
