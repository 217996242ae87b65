package daemon

import (
	"context"
	"path/filepath"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/trends"
)

// trendStep is the time between two samples of the broker's counters.
const trendStep = 10 * time.Second

// keepTrends stores the figures of the broker for the charts of the web page. Without the file the charts begin with
// the start of the program.
func (d *daemon) keepTrends(ctx context.Context) (stop func(), err error) {
	file := ""
	if d.started.Durability != "memory" {
		file = filepath.Join(d.started.Data, "figures.db")
	}
	k, err := trends.Open(file)
	if err != nil {
		d.log.Warn("the broker's figures are not stored", "err", err, "hint", "if the file is damaged, remove it")
		if k, err = trends.Open(""); err != nil {
			return nil, err
		}
	}
	d.trends = k
	watch, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var run sync.WaitGroup
	run.Go(func() {
		tick := time.NewTicker(trendStep)
		defer tick.Stop()
		for {
			if err := k.Take(d.broker.Stats(), time.Now()); err != nil {
				d.log.Warn("the broker's figures are not stored", "err", err)
			}
			select {
			case <-tick.C:
			case <-watch.Done():
				return
			}
		}
	})
	return func() {
		cancel()
		run.Wait()
		if err := k.Close(); err != nil {
			d.log.Warn("the broker's figures are not stored", "err", err)
		}
	}, nil
}
