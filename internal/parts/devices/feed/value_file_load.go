package feed

import (
	"context"
	"time"

	"github.com/myelin-mqtt/myelin/internal/observe/current"
)

// loadSigns reads the beginning of the file.
func (f *Feed) loadSigns() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	var saved time.Time
	f.file.load(ctx, func(line *valueLine) bool {
		switch {
		case line.SavedAt != 0:
			saved = time.UnixMilli(line.SavedAt)
		case line.Zigbee != nil:
			f.networks.Restore(line.Zigbee, saved)
		default:
			stop()
		}
		return true
	})
}

// loadValues adds the saved values to the table, unless it has them. The declarations must be known.
func (f *Feed) loadValues(ctx context.Context) {
	file := &f.file
	if file.isLoaded {
		return
	}
	keeps := f.lastingValues()
	isAbandoned := false
	file.load(ctx, func(line *valueLine) bool {
		if line.SavedAt != 0 {
			file.saved = time.UnixMilli(line.SavedAt)
			isAbandoned = wasAbandoned(file.saved, f.history.Begin(), time.UnixMilli(f.started))
			f.lostUntil.Store(line.LostUntil)
		}
		if line.SavedAt != 0 || line.Zigbee != nil || isAbandoned {
			return true
		}
		return f.Restore(&line.Saved, func(v *current.Value) bool {
			isKept := keeps(v)
			file.hasExcluded = file.hasExcluded || !isKept
			return isKept
		})
	})
	file.isLoaded = ctx.Err() == nil
	if file.saved.IsZero() && file.isExpected {
		f.lostUntil.Store(f.started - f.settings().Keep.Milliseconds())
	}
}

// wasAbandoned reports whether a broker ran for days without saving the file, as an older version does, and the history
// has lost a part of that time. The values may then have been replaced or removed.
func wasAbandoned(saved, historyBegin, started time.Time) bool {
	return historyBegin.Sub(saved) > day && started.Sub(historyBegin) > day
}
