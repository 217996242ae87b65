package daemon

import (
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/internal/forward/sink"
	"github.com/myelin-mqtt/myelin/internal/server/config"
)

// sinkSpecs returns the forwards of the section sinks, which config.Load has checked.
func sinkSpecs(d *daemon, c config.Config) ([]forward.Spec, error) {
	if d == nil {
		return sink.Specs(c.Sinks, nil, nil), nil
	}
	return sink.Specs(c.Sinks, config.Getenv(d.env), &d.values), nil
}
