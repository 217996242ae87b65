package monitor

import (
	_ "embed"
	"log/slog"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/metrics"
	"github.com/myelin-mqtt/myelin/internal/server/part"
)

const partName = "monitor"

// Part returns the description of the monitor that package main registers.
func Part() part.Part {
	return part.Part{
		Name:     partName,
		Settings: config.Part{Section: "monitor", Settings: Settings{}, Restart: true, Documentation: documentation, First: first},
		Check:    checkFile, CheckChange: checkChange, New: newService, Operations: new(API).Extend, Commands: commands,
		Ctl: map[string]part.Ctl{
			"add-probe": afterSuccess(warnOfProbeFlags), "test-probe": afterSuccess(warnOfProbeFlags),
			"add-receiver": afterSuccess(warnOfReceiverFlags), "test-receiver": afterSuccess(warnOfReceiverFlags),
			"purge-runs": afterSuccess(noteExcluded),
		},
		Standalone: monitor.DataIn, Metrics: func(s *metrics.Scrape) { AddMetrics(s, Readings{}) },
	}
}

//go:embed documentation.txt
var documentation string

//go:embed first.yaml
var first string

// Settings configure the monitor that runs inside the broker.
type Settings struct {
	// File with probes that Myelin runs alongside the broker, as `myelin monitor` does. See
	// docs/tasks/monitoring.md. Reloaded on SIGHUP. Empty: none.
	Config string `key:"config,file"`
	// Whether the broker monitors itself by sending a message through each listener that accepts clients without
	// credentials. With `identity.enabled`, it logs in automatically and also probes the other listeners, unless they
	// require a certificate. `monitor.config` adds more probes. Each forward has a probe either way; see
	// docs/tasks/forwards.md.
	Self bool `key:"self"`
	// Interval between `self` probes. Each round writes to disk, so a longer interval reduces wear on an SD card.
	SelfInterval time.Duration `key:"self_interval" default:"10s" range:"1s..1h"`
}

func checkFile(c config.Config, env []string, log *slog.Logger) error {
	file := config.Of[Settings](c).Config
	if file == "" {
		return nil
	}
	x := newRunner(options{Program: part.Program{Env: env}, File: file})
	x.standIn = standInFor(c)
	probes, err := x.read()
	if err == nil {
		warnIgnored(probes, log)
	}
	return err
}

func checkChange(started, next config.Config) error {
	sameURL := func(a, b config.Listener) bool { return a.URL == b.URL }
	if config.Of[Settings](started).Self && !slices.EqualFunc(started.Listeners, next.Listeners, sameURL) {
		return fault.New("listeners: changed, but monitor.self probes the listeners that were configured at startup", part.RestartHint)
	}
	return nil
}
