package daemon

import (
	"context"
	"path/filepath"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/observe/trends"
)

// trendStep is the time between two samples of the broker's counters.
const trendStep = 10 * time.Second

// keepTrends stores the figures of the broker for the charts of the web page. Without the file the charts begin with
// the start of the program.
func (d *daemon) keepTrends() (stop func(), err error) {
	file := ""
	if d.started.Durability != "memory" {
		file = filepath.Join(d.started.Data, figuresName)
	}
	k, err := trends.Open(file)
	if err != nil {
		d.log.Warn("the broker's figures are not stored", "err", err, "hint", "if the file is damaged, remove it and restart the broker")
		if k, err = trends.Open(""); err != nil {
			return nil, err
		}
	}
	d.trends = k
	warn := func(err error) {
		if err != nil {
			d.log.Warn("the broker's figures are not stored", "err", err)
		}
	}
	return background.Start(context.Background(), func(ctx context.Context) {
		warn(k.Take(d.broker.Stats(), time.Now()))
		for range clock.Ticks(ctx.Done(), trendStep) {
			warn(k.Take(d.broker.Stats(), time.Now()))
		}
		warn(k.Close())
	}), nil
}
