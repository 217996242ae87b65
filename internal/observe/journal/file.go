package journal

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"os"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/statefile"
)

// The file has a record on each line, and the last line of an owner counts. Changed records are appended, and the file
// is rewritten when it has doubled. To spare an SD card, the writes are limited in number and size.
const (
	fileName   = "activity.jsonl"
	savePause  = time.Minute // the shortest time between two writes
	saveBytes  = 128 << 10   // further records wait for the next write
	spareBytes = 1 << 20     // of outdated lines
	maxLine    = 512 << 10
)

// file is the state of the journal's file. Only the goroutine of Journal.Run uses it.
type file struct {
	statefile.File // has no name if there is no data directory

	size    int
	needed  int // bytes that were not outdated when the file was last read or rewritten
	written time.Time
}

// read stores the records of a file, and skips damaged lines. The caller holds j.mu.
func (j *Journal) read(from io.Reader) error {
	size, err := statefile.Decode(context.Background(), from, maxLine, func(r *record) bool {
		if len(r.Entries) == 0 || len(r.Entries) > maxEntries {
			return false
		}
		j.tableOf(r.owner).put(r)
		return true
	})
	j.file.size = size.Bytes
	j.file.needed = min(size.Bytes, j.known.size+j.strangers.size)
	j.outdated = j.outdated || err != nil
	return err
}

// save writes changed records, if the pause is over. If final is set, it writes all of them at once.
func (j *Journal) save(now time.Time, final bool) {
	f := &j.file
	if f.Name == "" || (!final && now.Sub(f.written) < savePause) {
		return
	}
	j.mu.Lock()
	whole := !f.Failed() && (f.size > 2*f.needed+spareBytes || (j.outdated && (final || f.size <= saveBytes)))
	text, saved := j.encode(whole, whole || final)
	j.outdated = j.outdated && !whole
	j.mu.Unlock()
	if len(saved) == 0 && !whole {
		return
	}
	f.written = now
	err := f.write(text, whole)
	f.Report(err)
	if err != nil {
		j.mu.Lock()
		defer j.mu.Unlock()
		j.outdated = j.outdated || whole
		for _, r := range saved {
			r.changed = now
		}
	}
}

// encode returns the lines of the changed records, or of all if whole is set, and marks them as saved. Unless unlimited
// is set, it stops at saveBytes, and the groups take turns. The caller holds j.mu.
func (j *Journal) encode(whole, unlimited bool) (_ []byte, saved []*record) {
	var some []*record
	for r := range j.records {
		if whole || !r.changed.IsZero() {
			some = append(some, r)
		}
	}
	slices.SortFunc(some, func(a, b *record) int { return a.changed.Compare(b.changed) })
	some = inTurns(some, func(r *record) string { return r.User }) // strangers get only one turn
	text := bytes.NewBufferString("\n")                            // a crash or a full disk may have cut the last line
	lines := json.NewEncoder(text)
	for _, r := range some {
		if !unlimited && text.Len() >= saveBytes {
			break
		}
		_ = lines.Encode(r) // only a time beyond the year 9999 fails
		r.changed = time.Time{}
		saved = append(saved, r)
	}
	return text.Bytes(), saved
}

// write appends text to the file, or replaces the file with it.
func (f *file) write(text []byte, replace bool) error {
	write := func(to *os.File) error {
		_, err := to.Write(text)
		return err
	}
	if !replace {
		return f.Append(func(to *os.File) error {
			f.size += len(text)
			return write(to)
		})
	}
	if err := f.Replace(write); err != nil {
		return err
	}
	f.size = len(text)
	f.needed = len(text)
	return nil
}
