package devices

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/reading"
	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/internal/observe/current"
	"github.com/myelin-mqtt/myelin/packet"
)

// The last value of a quiet device outlives its message in the history, so the table is saved at a stop and once a day.
// After a crash the history has the rest. The file is in the folder of the history, and so is backed up and deleted
// with it.

// valueFile stores the table of values. Only the goroutine of feed.maintain uses it.
type valueFile struct {
	lineFile[valueLine]
	isExpected  bool      // false after an upgrade from 68741329, which saved no values
	isLoaded    bool      // the table has the values of the file, so it may replace them
	hasExcluded bool      // some of its values were not loaded
	saved       time.Time // by the wall clock; zero if there is no file
	removals    uint64    // of the table at that time
	next        time.Time // the earliest time for another periodic write
}

// valueLine is a line of the file. The first line has the time of saving. Signs of life follow, and then the values.
type valueLine struct {
	SavedAt   int64             `json:"saved,omitempty"`      // in Unix milliseconds
	LostUntil int64             `json:"lost_until,omitempty"` // see feed.lostUntil
	Zigbee    *ZigbeeSavedSigns `json:"zigbee,omitempty"`
	current.Saved
}

// Writes between the daily ones take at most valueBytesPerDay, to spare SD cards. Each costs writeOverhead beyond the
// size of the file.
const (
	valueBytesPerDay = 1 << 20
	writeOverhead    = 16 << 10
)

func newValueFile(data string, log *slog.Logger) valueFile {
	name := filepath.Join(data, disk.HistoryDir, "values.jsonl")
	return valueFile{lineFile: lineFile[valueLine]{name: name, holds: "values", log: log}}
}

// loadSigns reads the beginning of the file.
func (f *feed) loadSigns() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	var saved time.Time
	f.file.load(ctx, func(line valueLine) bool {
		switch {
		case line.SavedAt != 0:
			saved = time.UnixMilli(line.SavedAt)
		case line.Zigbee != nil:
			f.declarations.api.networks.Restore(line.Zigbee, saved)
		default:
			stop()
		}
		return true
	})
}

// loadValues adds the saved values to the table, unless it has them. The declarations must be known.
func (f *feed) loadValues(ctx context.Context) {
	file := &f.file
	if file.isLoaded {
		return
	}
	keeps := f.lastingValues()
	isAbandoned := false
	file.load(ctx, func(line valueLine) bool {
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

// discard deletes the file. Without a history, nothing would replace its values.
func (file *valueFile) discard() {
	file.isLoaded = false
	file.saved = time.Time{}
	if err := os.Remove(file.name); !errors.Is(err, fs.ErrNotExist) {
		file.report(err)
	}
}

// lastingValues returns the test for the values that are saved and loaded.
func (f *feed) lastingValues() func(*current.Value) bool {
	var topic string
	var isKept bool
	var field []byte
	return func(v *current.Value) bool {
		if v.Topic != topic {
			topic = v.Topic
			isKept = f.keeps(topic)
		}
		// An old history may have passwords that today's would leave out.
		field = append(append(field[:0], '"'), v.Path[strings.LastIndexByte(v.Path, '.')+1:]...)
		field = append(append(field, `":`...), v.Text...)
		if !isKept || recorder.Hides(&packet.Message{Topic: topic, Payload: field}, "", nil) {
			return false
		}
		if !reading.IsDeclared(v.Field) {
			return !f.isOrphan(v)
		}
		x := f.index()
		e := x.Entity(v.Field)
		return e != nil && v.At.UnixMilli() >= e.Since && slices.Contains(x.On(topic), e) && !x.IsOutranked(v)
	}
}

// isOrphan reports whether a value belonged to a stored user that was removed. The devices behind a gateway stay when
// that gets another user.
func (f *feed) isOrphan(v *current.Value) bool {
	return f.declarations.api.isRemoved(v.Sender) && !reading.IsDeclared(v.Field) && !f.isZigbee(v.Topic)
}

// saveValuesIfDue saves the table once a day. It does so sooner if the file has values that were removed, or if the
// history does not reach back to the file.
func (f *feed) saveValuesIfDue() {
	file := &f.file
	isOutdated := file.failed || file.hasExcluded || f.Removals() != file.removals || f.history.Begin().After(file.saved)
	isDue := isOutdated || time.Since(file.saved).Abs() >= day
	if isDue && !time.Now().Before(file.next) {
		f.saveValues()
	}
}

func (f *feed) saveValues() {
	file := &f.file
	if !file.isLoaded || !f.hasHistory() {
		return
	}
	now := time.Now()
	file.next = now.Add(time.Hour)
	if err := f.history.Prepare(f.Size()); err != nil {
		file.report(err)
		return
	}
	file.hasExcluded = false
	file.removals = f.Removals()
	head := []valueLine{{SavedAt: now.UnixMilli(), LostUntil: f.lostUntil.Load()}}
	for _, signs := range f.declarations.api.networks.Save(f.declarations.api.zigbeeSource(f.broker), f.keeps) {
		head = append(head, valueLine{Zigbee: &signs})
	}
	file.write(func(yield func(valueLine) bool) {
		for _, line := range head {
			if !yield(line) {
				return
			}
		}
		for s := range f.Save(f.lastingValues()) {
			if !yield(valueLine{Saved: s}) {
				return
			}
		}
	})
	if info, err := os.Stat(file.name); err == nil && !file.failed {
		file.saved = now.Round(0)
		file.next = now.Add(day / valueBytesPerDay * time.Duration(min(info.Size()+writeOverhead, valueBytesPerDay)))
	}
}
