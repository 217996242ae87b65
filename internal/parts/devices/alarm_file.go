package devices

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/atomicfile"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
	"github.com/myelin-mqtt/myelin/internal/observe/current"
)

// alarmFile stores the standing alarms and their ends, one in a line. The history may lack their messages after a
// restart, because they are old or came on a full disk.
type alarmFile struct {
	name   string
	log    *slog.Logger
	failed bool // the last save has failed
}

// After a burst of writes, the file is written at most once in alarmRest, so that a detector that flutters wears no SD
// card.
const (
	alarmBurst = 10
	alarmRest  = 10 * time.Second
)

// load returns what the file has. It skips damaged lines.
func (f *alarmFile) load() (all []current.Memo) {
	file, err := os.Open(f.name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		defer file.Close() //nolint:errcheck // it was only read
		all, err = readMemos(file)
	}
	if err != nil {
		f.log.Warn("cannot read all stored alarms", "file", f.name, "err", err, "hint", "restore the file, or remove it")
	}
	return all
}

func readMemos(from io.Reader) (all []current.Memo, damage error) {
	for next := readable.Lines(from, 1<<20); ; {
		line, err := next()
		var m current.Memo
		if json.Unmarshal(line, &m) == nil && m.Topic != "" {
			all = append(all, m)
		} else if len(bytes.TrimSpace(line)) > 0 {
			damage = errors.New("some of its lines are damaged, and are left out")
		}
		if errors.Is(err, io.EOF) {
			return all, damage
		} else if err != nil {
			return all, err
		}
	}
}

// keep writes the file whenever an alarm has begun or ended, until ctx ends.
func (f *alarmFile) keep(ctx context.Context, table *current.Table) {
	var paidUntil time.Time // each write moves it by alarmRest
	for saved := uint64(0); ; {
		if !f.failed {
			select {
			case <-ctx.Done():
			case <-table.Changed():
			}
		}
		isLast := ctx.Err() != nil
		if revision := table.Revision(); revision != saved || f.failed {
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

func (f *alarmFile) save(all []current.Memo) {
	if _, err := os.Stat(f.name); len(all) == 0 && err != nil {
		f.failed = false
		return
	}
	err := atomicfile.Replace(f.name, func(to *os.File) error {
		w := bufio.NewWriter(to)
		lines := json.NewEncoder(w)
		for _, m := range all {
			_ = lines.Encode(m) // Flush returns the error
		}
		return w.Flush()
	})
	if err != nil && !f.failed {
		f.log.Warn("cannot store the alarms; trying again later", "file", f.name, "err", err)
	}
	f.failed = err != nil
}
