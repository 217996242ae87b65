package daemon

import (
	"context"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/base/budget"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/internal/server/config"
)

// historySpecs returns the forward of section history. d is nil during a check.
func historySpecs(d *daemon, c config.Config) ([]forward.Spec, error) {
	if len(c.History.Topics) == 0 {
		return nil, nil
	}
	var s *history.Store
	if d != nil {
		if s = d.history; s == nil {
			return nil, fault.New("the history needs a data directory", "restart the broker to apply the new durability")
		}
	}
	return []forward.Spec{s.Spec(history.Settings(c.History))}, nil
}

// openHistory prepares the history even if the configuration has none, because a reload may add one.
func (d *daemon) openHistory() (stop func(), err error) {
	if c := d.started; c.Durability != "memory" {
		d.history = history.New(history.Options{
			Dir: filepath.Join(c.Data, disk.HistoryDir), Logger: d.log, Memory: budget.OfProgram(),
			Disk: func() (free, total int64) {
				u, _ := vfs.Default.GetDiskUsage(c.Data) // zeros stand for unknown
				return int64(u.AvailBytes), int64(u.TotalBytes)
			},
		})
	}
	return func() {}, nil
}

// activeHistory returns the history, or nil while the configuration has none.
func (d *daemon) activeHistory() *history.Store {
	if len(d.current.Load().History.Topics) == 0 {
		return nil
	}
	return d.history
}

// CheckHistory reports the damaged files of the history in a data directory.
func CheckHistory(ctx context.Context, data string, report func(disk.Fault)) error {
	return history.Check(ctx, filepath.Join(data, disk.HistoryDir), func(name string, err error) {
		report(disk.Fault{File: filepath.Join(disk.HistoryDir, name), What: err.Error()})
	})
}
