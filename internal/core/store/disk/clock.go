package disk

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
)

// clockName is the file that relates the times in the records to the clocks of the machine. The database ignores it.
const clockName = "clock"

// continueClock sets the store's clock so that it resumes after the latest stored timestamp. The parameter last is the
// latest timestamp outside the queued messages, in Unix seconds. The clock must not be in use yet.
func (e *Engine) continueClock(last uint32) error {
	newest, err := e.newestMessage()
	if err != nil {
		return err
	}
	a, err := readAnchor(e.o.FS, e.o.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		e.log.Warn("a file of the store is damaged, so sessions and messages may expire later than they should",
			"file", e.o.FS.PathJoin(e.o.Dir, clockName), "err", err, "hint", hintWrittenAgain)
	}
	e.o.Clock.Continue(a.Anchor, int64(max(last, newest))*1e9)
	e.started = uint32(e.o.Clock.Now() / 1e9)
	e.stopped = min(max(last, newest, a.Stopped), e.started)
	if !e.o.Clock.Follows(a.Anchor) {
		e.KeepTime()
	}
	return nil
}

// noteStop saves when a broker has stopped using the store. A command that opens the store in between serves no client,
// and does not count.
func (e *Engine) noteStop() {
	if !e.recovered.Load() || e.failed.Load() { // after a failure the directory may have been replaced
		return
	}
	a := e.o.Clock.Anchor()
	_ = writeAnchor(e.o.FS, e.o.Dir, a, uint32(a.Time/1e9)) // without it, the latest record counts as the stop
}

// KeepTime saves how the store's clock relates to the machine's clocks. Call it after the wall clock was set, so that
// the store's time continues correctly after a reboot.
func (e *Engine) KeepTime() {
	if err := WriteAnchor(e.o.FS, e.o.Dir, e.o.Clock.Anchor()); err != nil {
		e.log.Warn("the time cannot be stored, so sessions may expire too early or too late after a restart", "dir", e.o.Dir, "err", err)
	}
}

// newestMessage returns when the last message arrived, in Unix seconds, or 0 if there is none or it is damaged.
func (e *Engine) newestMessage() (at uint32, err error) {
	it, err := e.db.NewIter(withPrefix('m'))
	if err != nil {
		return 0, err
	}
	if it.Last() {
		key := it.Key()
		v := it.Value()
		if len(key) == 10 && key[9] == kindMessage && len(v) >= messageHead {
			at = binary.BigEndian.Uint32(v[1:])
		}
	}
	if err := cmp.Or(it.Error(), it.Close()); !pebble.IsCorruptionError(err) {
		return at, err
	}
	return 0, nil
}

// ReadAnchor returns the stored anchor, or the zero Anchor if it cannot be read.
func ReadAnchor(in FS, dir string) clock.Anchor {
	a, _ := readAnchor(in, dir)
	return a.Anchor
}

// storedAnchor is the content of the clock file. It has a checksum, because one wrong digit could make all sessions
// expire. Older releases wrote no checksum.
type storedAnchor struct {
	clock.Anchor
	Checksum uint32 `json:"checksum"`
	Stopped  uint32 `json:"stopped,omitempty"` // see noteStop; the checksum omits it, as older releases expect
}

func checksumOf(a clock.Anchor) uint32 {
	b, _ := json.Marshal(a) // it has only numbers and texts
	return crc32.Checksum(b, castagnoli)
}

func readAnchor(in FS, dir string) (storedAnchor, error) {
	f, err := in.Open(in.PathJoin(dir, clockName))
	if err != nil {
		return storedAnchor{}, err
	}
	defer f.Close() //nolint:errcheck // it was only read
	b, err := io.ReadAll(io.LimitReader(f, 4096))
	if err != nil {
		return storedAnchor{}, err
	}
	var a storedAnchor
	if json.Unmarshal(b, &a) != nil || (a.Checksum != 0 && a.Checksum != checksumOf(a.Anchor)) {
		return storedAnchor{}, errBadChecksum
	}
	return a, nil
}

// WriteAnchor atomically replaces the stored anchor.
func WriteAnchor(in FS, dir string, a clock.Anchor) error {
	old, _ := readAnchor(in, dir) // a missing or damaged file has no stop to keep
	return writeAnchor(in, dir, a, old.Stopped)
}

func writeAnchor(in FS, dir string, a clock.Anchor, stopped uint32) error {
	b, err := json.Marshal(storedAnchor{a, checksumOf(a), stopped})
	if err != nil {
		return err
	}
	return replaceFile(in, dir, clockName, b)
}

// replaceFile gives a file new content, atomically and durably.
func replaceFile(in FS, dir, name string, b []byte) error {
	name = in.PathJoin(dir, name)
	f, err := in.Create(name+".new", vfs.WriteCategoryUnspecified)
	if err != nil {
		return fmt.Errorf("create %s: %w", name, err)
	}
	_, err = f.WriteAt(b, 0)
	if err = errors.Join(err, f.Sync(), f.Close()); err == nil {
		err = in.Rename(name+".new", name)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	return syncDir(in, dir)
}
