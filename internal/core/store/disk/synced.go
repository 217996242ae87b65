package disk

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A log or a manifest that was removed, truncated or replaced by an older copy looks the same as after a crash. So a
// separate file records how much of each was synced. The file is written after each sync and before anything is
// acknowledged, but is itself synced only by Close: after a power cut it may understate the sizes, but never overstates
// them. It is renamed into place only when its first content is synced, so a power cut cannot leave it empty or full of
// null bytes.

// syncedName is the file that records how much of the manifest and the logs was synced. The database ignores it.
const syncedName = "synced"

// extent records that the first Size bytes of the log or manifest with the given Number were synced.
type extent struct{ Number, Size uint64 }

// extents is the content of the file syncedName, where it is followed by a checksum. All numbers are big-endian.
type extents struct {
	Manifest extent
	Logs     [8]extent // the latest first; the database needs no more than five
}

var errBadChecksum = errors.New("its size or its checksum is wrong")

// readExtents reads the file syncedName. It returns zeros if the file does not exist, as in the directories of older
// releases.
func readExtents(in FS, dir string) (x extents, _ error) {
	f, err := in.Open(in.PathJoin(dir, syncedName))
	if errors.Is(err, fs.ErrNotExist) {
		return x, nil
	} else if err != nil {
		return x, err
	}
	defer f.Close() //nolint:errcheck // it was only read
	b, err := io.ReadAll(io.LimitReader(f, 4096))
	if err != nil {
		return x, err
	}
	n, err := binary.Decode(b, binary.BigEndian, &x)
	if err != nil || len(b) < n+4 || binary.BigEndian.Uint32(b[n:]) != crc32.Checksum(b[:n], castagnoli) {
		return extents{}, errBadChecksum
	}
	return x, nil
}

func (x *extents) encode(b []byte) []byte {
	add := func(e extent) { b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, e.Number), e.Size) }
	add(x.Manifest)
	for _, e := range x.Logs {
		add(e)
	}
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

func (x *extents) addLog(e extent) {
	i := slices.IndexFunc(x.Logs[:], func(old extent) bool { return old.Number == e.Number })
	if i < 0 {
		copy(x.Logs[1:], x.Logs[:])
	}
	x.Logs[max(i, 0)] = e
}

// lacks returns an error for the first file that is missing or shorter than its synced size. The parameter found lists
// the actual sizes: first the manifest, then the logs. The parameter least is the number of the first log that the
// database still needs.
func (x *extents) lacks(in FS, dir string, found []extent, least uint64) error {
	short := func(name string, has, had uint64) error {
		what := fmt.Sprintf("it was cut short, overwritten or replaced by an older copy; %d bytes were written to it", had)
		return &DamageError{File: in.PathJoin(dir, name), Offset: int64(has), What: what, Incomplete: true}
	}
	switch m := found[0]; {
	case m.Number < x.Manifest.Number:
		what := fmt.Sprintf("it names %s, but the store has gone on to %s", manifestName(m.Number), manifestName(x.Manifest.Number))
		return &DamageError{File: in.PathJoin(dir, manifestMarker+"*"), Offset: -1, What: what, Incomplete: true}
	case m.Number == x.Manifest.Number && m.Size < x.Manifest.Size:
		return short(manifestName(m.Number), m.Size, x.Manifest.Size)
	}
	for _, want := range slices.Backward(x.Logs[:]) {
		switch i := slices.IndexFunc(found[1:], func(e extent) bool { return e.Number == want.Number }); {
		case want.Number < least || want.Size == 0:
		case i < 0:
			return &DamageError{File: in.PathJoin(dir, logName(want.Number)), Offset: -1, What: whatMissing, Incomplete: true}
		case found[1+i].Size < want.Size:
			return short(logName(want.Number), found[1+i].Size, want.Size)
		}
	}
	return nil
}

// The name prefixes of a manifest, and of the empty marker file whose name identifies the current manifest.
const (
	manifestPrefix = "MANIFEST-"
	manifestMarker = "marker.manifest."
)

func manifestName(n uint64) string { return fmt.Sprintf("%s%06d", manifestPrefix, n) }

// fileNumber returns the number between prefix and suffix in a file name, or 0 if the name does not have that form.
func fileNumber(name, prefix, suffix string) uint64 {
	digits, hasPrefix := strings.CutPrefix(name, prefix)
	digits, hasSuffix := strings.CutSuffix(digits, suffix)
	if n, err := strconv.ParseUint(digits, 10, 64); hasPrefix && hasSuffix && err == nil {
		return n
	}
	return 0
}

// recordExtents creates the file syncedName in a new copy of a store. All files of the copy must already be synced.
func recordExtents(in FS, dir string) error {
	found, err := inspect(dir, in)
	if err != nil {
		return err
	}
	w := &syncTracker{in: in, dir: dir, extents: extents{Manifest: found.extents[0]}}
	for _, e := range found.extents[1:] {
		w.addLog(e)
	}
	w.write()
	return w.close()
}

// syncTracker keeps the file syncedName up to date.
type syncTracker struct {
	in  FS
	dir string

	mu sync.Mutex
	extents
	next   extent // a manifest that does not count yet
	marked bool   // a marker names it
	intact bool   // the file exists and is not damaged
	file   vfs.File
	buf    []byte
	err    error // of the last write
}

// write saves the extents to the file. After a failure the file understates what was synced, which is safe. The caller
// holds mu.
func (w *syncTracker) write() {
	w.buf = w.encode(w.buf[:0])
	if !w.intact {
		w.err = replaceFile(w.in, w.dir, syncedName, w.buf)
		w.intact = w.err == nil
		return
	}
	if w.file == nil {
		f, err := w.in.OpenReadWrite(w.in.PathJoin(w.dir, syncedName), vfs.WriteCategoryUnspecified)
		w.err = err
		if err != nil {
			return
		}
		w.file = f
	}
	_, w.err = w.file.WriteAt(w.buf, 0)
}

func (w *syncTracker) close() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	f := w.file
	w.file = nil
	if f == nil {
		return w.err
	}
	return errors.Join(w.err, f.Sync(), f.Close())
}

func (w *syncTracker) logSynced(e extent) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.addLog(e)
	w.write()
}

func (w *syncTracker) manifestSynced(e extent) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if e.Number != w.Manifest.Number {
		w.next = e
		return
	}
	w.Manifest = e
	w.write()
}

// syncDir syncs the directory. If that makes the marker of a new manifest durable, it records that manifest as current.
func (w *syncTracker) syncDir(dir vfs.File) error {
	w.mu.Lock()
	marked := w.marked
	w.mu.Unlock()
	if err := dir.Sync(); err != nil || !marked {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.marked {
		w.Manifest = w.next
		w.marked = false
		w.write()
	}
	return nil
}

// trackedFS is a file system that reports the database's syncs to a syncTracker.
type trackedFS struct {
	vfs.FS
	w *syncTracker
	s *space
}

// Unwrap implements vfs.FS.
func (x *trackedFS) Unwrap() vfs.FS { return x.FS }

// Create implements vfs.FS.
func (x *trackedFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := x.FS.Create(name, c)
	return x.watch(name, f, err)
}

// ReuseForWrite implements vfs.FS.
func (x *trackedFS) ReuseForWrite(old, name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := x.FS.ReuseForWrite(old, name, c)
	return x.watch(name, f, err)
}

func (x *trackedFS) watch(name string, f vfs.File, err error) (vfs.File, error) {
	if err != nil || !x.s.in(name) {
		return f, err
	}
	base := x.PathBase(name)
	if n := fileNumber(base, "", ".log"); n > 0 {
		return &trackedFile{f, extent{Number: n}, x.w.logSynced}, nil
	}
	if n := fileNumber(base, manifestPrefix, ""); n > 0 {
		return &trackedFile{f, extent{Number: n}, x.w.manifestSynced}, nil
	}
	if strings.HasPrefix(base, manifestMarker) {
		x.w.mu.Lock()
		defer x.w.mu.Unlock()
		x.w.marked = true
	}
	return f, nil
}

// OpenDir implements vfs.FS.
func (x *trackedFS) OpenDir(name string) (vfs.File, error) {
	f, err := x.FS.OpenDir(name)
	if err != nil || !x.s.in(x.PathJoin(name, "x")) {
		return f, err
	}
	return trackedDir{f, x.w}, nil
}

type trackedDir struct {
	vfs.File
	w *syncTracker
}

// Sync implements vfs.File.
func (d trackedDir) Sync() error { return d.w.syncDir(d.File) }

// trackedFile is a log or a manifest that reports its size after each sync. One goroutine at a time writes and syncs
// it.
type trackedFile struct {
	vfs.File
	written extent
	synced  func(extent)
}

// Write implements vfs.File.
func (f *trackedFile) Write(p []byte) (int, error) {
	n, err := f.File.Write(p)
	f.written.Size += uint64(n)
	return n, err
}

// Sync implements vfs.File.
func (f *trackedFile) Sync() error { return f.report(f.File.Sync()) }

// SyncData implements vfs.File.
func (f *trackedFile) SyncData() error { return f.report(f.File.SyncData()) }

func (f *trackedFile) report(err error) error {
	if err == nil {
		f.synced(f.written)
	}
	return err
}
