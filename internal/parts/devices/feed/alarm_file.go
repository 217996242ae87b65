package feed

import (
	"context"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/observe/current"
)

// alarmFile stores the standing alarms and their ends, one in a line. The history may lack their messages after a
// restart, because they are old or came on a full disk.
type alarmFile struct{ *lineFile[current.Memo] }

// After a burst of writes, the file is written at most once in alarmRest, so that a detector that flutters wears no SD
// card.
const (
	alarmBurst = 10
	alarmRest  = 10 * time.Second
)

func (f *alarmFile) memos() (all []current.Memo) {
	f.load(context.Background(), func(m *current.Memo) bool {
		if m.Topic != "" {
			all = append(all, *m)
		}
		return m.Topic != ""
	})
	return all
}

// keep writes the file whenever an alarm has begun or ended, until ctx ends.
func (f *alarmFile) keep(ctx context.Context, table *current.Table) {
	var paidUntil time.Time // each write moves it by alarmRest
	for saved := uint64(0); ; {
		if !f.Failed() {
			select {
			case <-ctx.Done():
			case <-table.Changed():
			}
		}
		isLast := ctx.Err() != nil
		if revision := table.Revision(); revision != saved || f.Failed() {
			saved = revision
			f.save(table.Memos())
		}
		if isLast {
			return
		}
		paidUntil = time.Now().Add(max(time.Until(paidUntil), 0) + alarmRest)
		_ = clock.Sleep(ctx, time.Until(paidUntil)-alarmBurst*alarmRest) // the next turn sees the end of ctx
	}
}
