package feed

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
	"github.com/myelin-mqtt/myelin/internal/observe/current"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/zigbee"
)

// The last value of a quiet device outlives its message in the history, so the table is saved at a stop and once a day.
// After a crash the history has the rest. The file is in the folder of the history, and so is backed up and deleted
// with it.

// valueFile stores the table of values. Only the goroutine of Feed.maintain uses it.
type valueFile struct {
	*lineFile[valueLine]
	isExpected  bool      // false after an upgrade from 68741329, which saved no values
	isLoaded    bool      // the table has the values of the file, so it may replace them
	hasExcluded bool      // some of its values were not loaded
	saved       time.Time // by the wall clock; zero if there is no file
	removals    uint64    // of the table at that time
	next        time.Time // the earliest time for another periodic write
}

// valueLine is a line of the file. The first line has the time of saving. Signs of life follow, and then the values.
type valueLine struct {
	SavedAt   int64              `json:"saved,omitempty"`      // in Unix milliseconds
	LostUntil int64              `json:"lost_until,omitempty"` // see Feed.lostUntil
	Zigbee    *zigbee.SavedSigns `json:"zigbee,omitempty"`
	current.Saved
}

func newValueFile(data string, log *slog.Logger) valueFile {
	name := filepath.Join(data, disk.HistoryDir, "values.jsonl")
	return valueFile{lineFile: newLineFile[valueLine](name, "values", log)}
}

// discard deletes the file. Without a history, nothing would replace its values.
func (file *valueFile) discard() {
	file.isLoaded = false
	file.saved = time.Time{}
	if err := os.Remove(file.Name); !errors.Is(err, fs.ErrNotExist) {
		file.Report(err)
	}
}
