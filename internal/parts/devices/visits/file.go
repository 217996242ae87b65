package visits

import (
	"context"
	"io"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/statefile"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// visitFile stores the visits across restarts, one per line. Visits are appended, and the file is compacted when half
// of its lines are outdated. So a device that stays connected causes one write, and a device that keeps reconnecting
// causes at most one per save.
type visitFile struct {
	statefile.File // has no name if there is no data directory

	lines     int      // lines in the file
	needed    int      // lines that were not outdated when the file was last read
	unwritten []*Visit // those of the last save, if it has failed
}

const (
	maxLine    = 16 << 10
	spareLines = 1000
)

func newVisitFile(dir string, log *slog.Logger) *visitFile {
	f := &visitFile{File: statefile.File{Holds: "when devices were last seen", Log: log}}
	if dir != "" {
		f.Name = filepath.Join(dir, fileName)
	}
	return f
}

// load reads the file's visits into s. After a crash, the file may list connections that never ended. They get the
// given start time of the broker as their end time.
func (f *visitFile) load(s *Table, started time.Time) {
	all, err := f.read()
	if err != nil {
		f.Log.Warn("cannot read when devices were last seen", "file", f.Name, "err", err, "hint", "restore the file, or remove it")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, v := range all {
		cutOff := v.Ended == 0
		if cutOff {
			v.Ended = started.UnixMilli()
			v.Cause = store.BrokerFailed
		}
		known := s.all[key]
		fileIsCurrent := known != nil && known.Ended != 0 && known.Began <= v.Ended && known.Ended <= v.Ended+1000
		switch {
		case known == nil || (fileIsCurrent && !cutOff):
			s.put(v, true)
			if !cutOff {
				delete(s.unsaved, key)
			}
		case v.Steady && !known.Steady:
			steady := *known
			steady.Steady = true
			s.put(&steady, true)
		}
	}
	s.shrink(started)
	f.needed = len(all)
}

// read returns the last visit of each key. It skips lines that are damaged.
func (f *visitFile) read() (map[string]*Visit, error) {
	all := map[string]*Visit{}
	err := f.Load(func(from io.Reader) error {
		size, err := statefile.Decode(context.Background(), from, maxLine, func(v *Visit) bool {
			if v.Began != 0 {
				all[v.key()] = v
			}
			return v.Began != 0
		})
		f.lines = size.Lines
		return err
	})
	return all, err
}

// save writes what has changed. After an error, it tries the same visits again next time.
func (f *visitFile) save(s *Table, now time.Time) {
	some := s.takeUnsaved(now)
	if f.Name == "" || len(some)+len(f.unwritten) == 0 {
		return
	}
	if f.unwritten != nil {
		some = latestOf(s, slices.Concat(f.unwritten, some), now)
	}
	err := f.Append(func(to *os.File) error {
		f.lines += len(some)
		return statefile.EncodeBatch(to, slices.Values(some))
	})
	f.Report(err)
	f.unwritten = nil
	if err != nil {
		f.unwritten = some
	} else if f.lines > 2*f.needed+spareLines {
		f.compact(s, now)
	}
}

// latestOf returns the last visit of each key, if it is worth keeping.
func latestOf(s *Table, some []*Visit, now time.Time) []*Visit {
	all := map[string]*Visit{}
	for _, v := range some {
		all[v.key()] = v
	}
	return slices.Collect(maps.Values(s.worthKeeping(all, now)))
}

// compact removes the outdated lines. If that fails, the file stays as it is.
func (f *visitFile) compact(s *Table, now time.Time) {
	all, _ := f.read() // load has reported damage
	if len(all) == 0 {
		return
	}
	kept := slices.Collect(maps.Values(s.worthKeeping(all, now)))
	f.needed = len(kept)
	if f.lines <= f.needed+f.needed/2 {
		return
	}
	err := f.Replace(func(to *os.File) error { return statefile.EncodeBatch(to, slices.Values(kept)) })
	if err != nil {
		f.Log.Warn("cannot shorten the file that says when devices were last seen", "file", f.Name, "err", err)
		return
	}
	f.lines = len(kept)
}
