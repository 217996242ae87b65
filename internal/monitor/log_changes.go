package monitor

import (
	"log/slog"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/series"
	"github.com/myelin-mqtt/myelin/internal/probe"
)

// changeLog logs when a probe begins to fail, fails in another way, or succeeds again.
type changeLog struct {
	log *slog.Logger
	bad map[series.Series]*probe.Result // the first failure of each failing probe
}

func (x *changeLog) report(r Report) {
	for i := range r.Results {
		x.result(&r.Results[i])
	}
}

func (x *changeLog) result(r *probe.Result) {
	if r.Missed {
		x.log.Warn("a run could not begin in time", "probe", r.Probe, "scheduled", r.Scheduled)
		return
	}
	at := series.Series{Probe: r.Probe, Location: r.Location}
	log := x.log.With("probe", r.Probe, "location", r.Location)
	first := x.bad[at]
	switch {
	case r.Class == probe.OK && first != nil:
		delete(x.bad, at)
		log.Info("probe succeeds again", "target", r.Target, "failed_for", r.Scheduled.Sub(first.Scheduled).Round(time.Second))
	case r.Class != probe.OK && (first == nil || first.Class != r.Class || first.Phase != r.Phase):
		if first == nil {
			x.bad[at] = r
		} else {
			first.Class, first.Phase = r.Class, r.Phase
		}
		log.Warn("probe fails", "target", r.Target, "class", r.Class.String(), "phase", r.Phase.String(), "err", r.Message, "hint", r.Hint)
	}
}
