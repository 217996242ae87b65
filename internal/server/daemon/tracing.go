package daemon

import (
	"context"
	"net/url"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/observe/otlp"
	"github.com/myelin-mqtt/myelin/internal/observe/tap"
)

// exportSpans sends spans of traced messages to the collector, if there is one.
func (d *daemon) exportSpans() (stop func()) {
	address := d.started.Tracing.URL
	if address == "" {
		return func() {}
	}
	e := otlp.New(address, d.version)
	shown := "" // without a password
	if u, err := url.Parse(address); err == nil {
		shown = u.Redacted()
	}
	lost := 0
	var logged time.Time
	var last error
	report := func() {
		d.log.Warn("the collector does not accept spans", "url", shown, "err", last, "lost", lost)
		logged, lost = time.Now(), 0
	}
	failed := func(err error, spans int) {
		d.lostSpans.Add(uint64(spans))
		if lost, last = lost+spans, err; time.Since(logged) > time.Minute {
			report()
		}
	}
	spans := tap.NewSpans(e.Add)
	t := tap.NewTracer("#", spans.Step)
	t.OnlyTraced = true
	untap := d.broker.Tap(t.Observe)
	unobserve := d.broker.Observe(t.ObserveLoss)
	stopSending := background.Start(context.Background(), func(ctx context.Context) { e.Run(ctx, failed) })
	return func() {
		untap()
		unobserve()
		stopSending()
		if lost > 0 {
			report()
		}
	}
}
