package monitor

import (
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/rule"
	"github.com/myelin-mqtt/myelin/internal/monitor/track"
	"github.com/myelin-mqtt/myelin/internal/monitor/watch"
)

// compileOptions holds the options for a probe of any kind.
type compileOptions struct {
	probe.Options
	rule  rule.Options
	watch watch.Options
}

// compile returns the probe for c, and its tracker if the kind remembers devices.
func (o compileOptions) compile(c probe.Check) (p *probe.Probe, tracker track.Tracker, err error) {
	switch c.Kind {
	case probe.KindValue:
		tracker = &rule.Rule{Options: o.rule}
	case "silence", "online":
		tracker = &watch.Watcher{Options: o.watch}
	}
	o.Stateful = tracker
	p, err = probe.Compile(c, o.Options)
	return p, tracker, err
}

// Compile is like probe.Compile, but supports every kind.
func Compile(c probe.Check, o probe.Options) (*probe.Probe, error) {
	p, _, err := compileOptions{Options: o}.compile(c)
	return p, err
}
