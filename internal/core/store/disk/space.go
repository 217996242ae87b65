package disk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/core/session"
)

// space monitors the free disk space, and holds a reserve that is released when the disk is full. Fields that change
// are atomic, because the file system reports from goroutines that hold locks of the database.
type space struct {
	disk     vfs.FS // the underlying file system
	dir      string
	prefix   string // of the names of files in dir
	reserve  int64  // size of the reserve, or 0
	minFree  int64  // the disk counts as full if fewer bytes are free
	logBytes int64  // logs up to this size are reused
	pause    time.Duration
	clock    *clock.Clock

	full      atomic.Bool     // messages are rejected
	exhausted atomic.Bool     // a write has failed since the disk counts as full
	blocked   atomic.Int32    // number of operations that wait for space
	log       atomic.Int32    // number of them that write the log, so that commits wait
	free      atomic.Int64    // last known free bytes, or -1
	short     atomic.Int64    // bytes that a full disk lacks to take messages again; not positive if that is unknown
	hit       atomic.Int64    // when an operation last found the disk full, by clock.Elapsed
	wakeWatch chan struct{}   // wakes Engine.watch
	starved   chan error      // receives the reason why the database cannot be opened
	life      context.Context // when it ends, operations that wait for space fail
	failed    func(error)     // called after every failed sync

	running  atomic.Bool           // the database is open
	cause    atomic.Pointer[error] // the reason why nothing can be written; nil if the disk is full
	failures backoff               // of operations that change files
	unread   backoff               // of opening files for reading

	logEnd atomic.Int64 // the offset behind the last write to a log

	wrote atomic.Int64 // bytes since the last check
	mu    sync.Mutex   // held while the reserve is created or removed
}

// reserveName is the file of the reserve. The database ignores it.
const reserveName = "reserve"

// The default sizes, and the share of a small disk that each may take at most. They must be large enough for the
// database to store what it has accepted: it writes tables of up to four times 16 MiB from its log, and compacts them.
const (
	defaultMinFree = 64 << 20
	defaultReserve = 32 << 20
	smallPart      = 8
)

// defaultMemTable returns the default of o.MemTableBytes. Each log takes a little more than that on the disk, and keeps
// the space for reuse, so the logs have to shrink with a small disk. o.Dir must exist.
func defaultMemTable(o *Options) int {
	const (
		forOthers = 24 << 20     // the reserve, MinFreeBytes and deleted messages need that much on the smallest disks
		shares    = keptLogs + 4 // of the rest, one for each log and three for tables
	)
	size := o.Memory.Share(8 << 20)
	if u, err := o.FS.GetDiskUsage(o.Dir); err == nil && int64(u.TotalBytes) > 0 {
		size = min(size, max((int64(u.TotalBytes)-forOthers)/shares, 256<<10))
	}
	return int(size)
}

// Usage measures the disk that contains dir, or that will contain dir once it is created.
func Usage(in vfs.FS, dir string) (vfs.DiskUsage, error) {
	usage, err := in.GetDiskUsage(dir)
	if parent := in.PathDir(dir); errors.Is(err, fs.ErrNotExist) && parent != dir {
		return Usage(in, parent)
	}
	return usage, err
}

// newSpace checks the disk that contains o.Dir, which must exist.
func newSpace(life context.Context, o *Options, failed func(error)) *space {
	s := &space{
		disk:      o.FS,
		dir:       o.Dir,
		prefix:    strings.TrimSuffix(o.FS.PathJoin(o.Dir, "x"), "x"),
		reserve:   o.ReserveBytes,
		minFree:   o.MinFreeBytes,
		pause:     cmp.Or(o.pause, 200*time.Millisecond),
		wakeWatch: make(chan struct{}, 1),
		starved:   make(chan error, 1),
		life:      life,
		failed:    failed,
		clock:     o.Clock,
	}
	s.forgetHits()
	s.logBytes = 2 * int64(o.MemTableBytes)
	u, err := s.disk.GetDiskUsage(s.dir)
	switch total := int64(u.TotalBytes); {
	case err != nil: // the file system does not report its free space, so rely on failed writes
		s.free.Store(-1)
		s.minFree = 0
		s.reserve = max(s.reserve, 0)
	default:
		s.minFree = orPart(s.minFree, defaultMinFree, total/smallPart)
		s.reserve = orPart(s.reserve, defaultReserve, total/smallPart)
		s.free.Store(int64(u.AvailBytes))
	}
	return s
}

// forgetHits forgets when an operation last found the disk full, so that the store may accept messages again without a
// delay.
func (s *space) forgetHits() { s.hit.Store(math.MinInt32 * int64(time.Second)) }

// orPart applies the default to a configured size n. It returns n if n is positive, min(def, part) if n is zero, and 0
// if n is negative.
func orPart(n, def, part int64) int64 {
	if n == 0 {
		return min(def, part)
	}
	return max(n, 0)
}

// wrap returns the file system for the database.
func (s *space) wrap() vfs.FS { return &roomFS{FS: s.disk, s: s} }

// kind is the purpose of a file.
type kind uint8

const (
	plainFile kind = iota
	logFile        // commits wait for it
	tableFile      // written by a compaction, which gets no reserve and can be aborted and repeated later
)

// giveUp is how long a compaction waits for disk space before it fails. The failure deletes the compaction's partial
// output, which frees the space that other writes are waiting for.
const giveUp = 2 * time.Second

// retry repeats an operation that failed with err until it succeeds, or fails for a permanent reason. If the disk is
// full, the reserve is released first.
func (s *space) retry(k kind, err error, again func() error) error {
	begun := time.Now()
	counted := false
	for isTemporary(err) {
		full := noSpace(err)
		if !full && !s.running.Load() {
			break // opening the store fails and reports the reason
		}
		// Compactions do not count, because the store itself denies them space. That must not keep the disk full.
		counts := k != tableFile || !full
		if counts {
			s.hit.Store(int64(s.clock.Elapsed()))
		}
		if counts || !s.full.Load() { // a denied compaction must not hide why the store rejects messages
			s.refuse(err)
		}
		given := full && counts && s.releaseReserve()
		s.wake()
		if !given {
			if s.life.Err() != nil || (!counts && time.Since(begun) > giveUp) {
				break
			}
			if time.Since(begun) > 10*s.pause {
				s.abortOpening(err)
			}
			if !counted && counts {
				counted = true
				s.blocked.Add(1)
				if k == logFile {
					s.log.Add(1)
				}
			}
			_ = clock.Sleep(s.life, s.pause) // the next round notices the end
		}
		err = again()
	}
	if counted {
		s.blocked.Add(-1)
		if k == logFile {
			s.log.Add(-1)
		}
		s.wake()
	}
	return err
}

// refuse makes the store reject messages because of err.
func (s *space) refuse(err error) {
	if noSpace(err) {
		s.cause.Store(nil)
	} else {
		s.cause.Store(&err)
	}
	s.exhausted.Store(true)
	s.full.Store(true)
}

// tight reports whether the disk is full, or so nearly full that no more messages are queued for the history.
func (s *space) tight() bool {
	free := s.free.Load()
	return s.full.Load() || (free >= 0 && free < session.HistoryFloor(s.minFree))
}

// abortOpening aborts opening the database.
func (s *space) abortOpening(err error) {
	select {
	case s.starved <- err:
	default:
	}
}

// slow delays the return of err, the error of a failed file operation. Without a delay, Pebble would retry the
// operation in a tight loop. The delay grows while operations keep failing, and the store rejects messages during the
// delay.
func (s *space) slow(err error) error {
	n := s.failures.failed(time.Now())
	if n > 1 && !s.running.Load() {
		s.abortOpening(err)
	}
	if d := delay(n, false); d > 0 {
		s.hit.Store(int64(s.clock.Elapsed()))
		s.refuse(err)
		s.blocked.Add(1)
		s.wake()
		time.Sleep(d)
		s.hit.Store(int64(s.clock.Elapsed()))
		s.blocked.Add(-1)
	}
	return err
}

// wake makes Engine.watch check the disk now.
func (s *space) wake() { background.Wake(s.wakeWatch) }

// releaseReserve releases the reserve. It returns false if there is none.
func (s *space) releaseReserve() bool {
	if s.reserve == 0 {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.disk.Remove(s.disk.PathJoin(s.dir, reserveName)) == nil
}

// missingReserve returns how many bytes are needed to create the reserve again.
func (s *space) missingReserve() int64 {
	if s.reserve == 0 {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if fi, err := s.disk.Stat(s.disk.PathJoin(s.dir, reserveName)); err == nil && fi.Size() == s.reserve {
		return 0
	}
	return s.reserve
}

// createReserve creates the reserve. Its last byte is written last, so a file of full size is complete.
func (s *space) createReserve() (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	name := s.disk.PathJoin(s.dir, reserveName)
	s.disk.Remove(name)
	f, err := s.disk.OpenReadWrite(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		return fmt.Errorf("create reserve: %w", err)
	}
	defer func() {
		if err = errors.Join(err, f.Close()); err != nil {
			s.disk.Remove(name)
		}
	}()
	from := int64(0)
	if err := f.Preallocate(0, s.reserve); noSpace(err) {
		return fmt.Errorf("allocate reserve: %w", err)
	} else if err == nil && runtime.GOOS == "linux" && f.Fd() != vfs.InvalidFd {
		from = s.reserve - 1 // elsewhere Preallocate does nothing and returns no error
	}
	for zeros := make([]byte, min(s.reserve-from, 1<<20)); from < s.reserve; {
		n, err := f.WriteAt(zeros[:min(int64(len(zeros)), s.reserve-from)], from)
		if err != nil {
			return fmt.Errorf("write reserve: %w", err)
		}
		from += int64(n)
	}
	return nil
}

// update measures the free space and decides whether the disk counts as full. To avoid flapping, a full disk counts as
// full until the free space exceeds the minimum by a quarter and the reserve file exists again.
func (s *space) update() {
	u, err := s.disk.GetDiskUsage(s.dir)
	known := err == nil
	if known {
		s.free.Store(int64(u.AvailBytes))
	}
	free := s.free.Load()
	missing := s.missingReserve()
	short := int64(0)
	if known {
		short = s.minFree + s.minFree/4 + missing - free
	}
	s.short.Store(short)
	if !s.full.Load() {
		if known && free < s.minFree {
			s.cause.Store(nil)
			s.full.Store(true)
		}
		if missing == 0 {
			return
		}
	}
	if s.blocked.Load() > 0 || s.clock.Elapsed()-time.Duration(s.hit.Load()) < 5*s.pause {
		return
	}
	if short > 0 || missing != s.missingReserve() { // an operation may have released the reserve meanwhile
		return
	}
	if missing > 0 && s.createReserve() != nil { // a quota that the reported free space does not include
		return
	}
	if s.blocked.Load() == 0 {
		s.full.Store(false)
		s.exhausted.Store(false)
	}
}

// roomFS is the file system for the database. Operations in the data directory that need space wait until there is
// some.
type roomFS struct {
	vfs.FS
	s *space
}

// Unwrap implements vfs.FS.
func (r *roomFS) Unwrap() vfs.FS { return r.FS }

// in reports whether a file belongs to the database. Files in subdirectories and in backups do not.
func (s *space) in(name string) bool {
	file, ok := strings.CutPrefix(name, s.prefix)
	return ok && !strings.ContainsRune(file, os.PathSeparator)
}

// do calls f, which creates or changes the file name, and repeats it if necessary.
func (r *roomFS) do(name string, k kind, f func() error) error {
	err := f()
	if err == nil || !r.s.in(name) {
		return err
	}
	if err = r.s.retry(k, err, f); err != nil {
		return r.s.slow(err)
	}
	return nil
}

// file calls open, waiting for disk space if necessary. It wraps a database file so that its writes also wait for
// space.
func (r *roomFS) file(name string, k kind, open func() (vfs.File, error)) (f vfs.File, err error) {
	err = r.do(name, k, func() (err error) { f, err = open(); return err })
	if err != nil || !r.s.in(name) {
		return f, err
	}
	return &roomFile{File: f, s: r.s, kind: k}, nil
}

// kindOf returns the purpose of a file, given its name and the category that Pebble states.
func kindOf(name string, c vfs.DiskWriteCategory) kind {
	switch {
	case strings.HasSuffix(name, ".log"):
		return logFile
	case c == "pebble-compaction", c == "pebble-blob-file-rewrite":
		return tableFile
	}
	return plainFile
}

// Create implements vfs.FS.
func (r *roomFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	k := kindOf(name, c)
	return r.file(name, k, func() (vfs.File, error) {
		if k == tableFile && r.s.blocked.Load() > 0 { // free space is reserved for operations that cannot wait
			return nil, &os.PathError{Op: "create", Path: name, Err: syscall.ENOSPC}
		}
		return r.FS.Create(name, c)
	})
}

// OpenReadWrite implements vfs.FS.
func (r *roomFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return r.file(name, kindOf(name, c), func() (vfs.File, error) { return r.FS.OpenReadWrite(name, c, opts...) })
}

// keptLogs is the number of logs that the database keeps for reuse.
const keptLogs = 5

// ReuseForWrite implements vfs.FS. A log that a large group has made very long is deleted instead, as it would keep its
// size forever.
func (r *roomFS) ReuseForWrite(from, name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if fi, err := r.FS.Stat(from); err == nil && fi.Size() > r.s.logBytes {
		if err := r.Remove(from); err != nil {
			return nil, err
		}
		return r.Create(name, c)
	}
	// Two steps, so that only the failed one is repeated.
	if err := r.Rename(from, name); err != nil {
		return nil, err
	}
	return r.OpenReadWrite(name, c)
}

// Open implements vfs.FS.
func (r *roomFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := r.FS.Open(name, opts...)
	if err != nil && !errors.Is(err, fs.ErrNotExist) && r.s.in(name) {
		time.Sleep(delay(r.s.unread.failed(time.Now()), true))
	}
	return f, err
}

// OpenDir implements vfs.FS. Directories are only opened to be synced.
func (r *roomFS) OpenDir(name string) (f vfs.File, err error) {
	open := func() (err error) { f, err = r.FS.OpenDir(name); return err }
	if !r.s.in(r.FS.PathJoin(name, "x")) {
		err = open()
		return f, err
	}
	if err := r.s.retry(plainFile, open(), open); err != nil {
		return nil, err
	}
	return &roomFile{File: f, s: r.s}, nil
}

// Link implements vfs.FS.
func (r *roomFS) Link(from, to string) error {
	return r.do(to, kindOf(to, ""), func() error { return r.FS.Link(from, to) })
}

// Rename implements vfs.FS.
func (r *roomFS) Rename(from, to string) error {
	return r.do(to, kindOf(to, ""), func() error { return r.FS.Rename(from, to) })
}

// Remove implements vfs.FS. On some file systems, removing a file needs space. After any other error, the file is left.
func (r *roomFS) Remove(name string) error {
	remove := func() error { return r.FS.Remove(name) }
	err := remove()
	if err != nil && noSpace(err) && r.s.in(name) {
		return r.s.retry(plainFile, err, remove)
	}
	return err
}

// MkdirAll implements vfs.FS.
func (r *roomFS) MkdirAll(name string, perm os.FileMode) error {
	return r.do(name, plainFile, func() error { return r.FS.MkdirAll(name, perm) })
}

// roomFile is a file opened for writing.
type roomFile struct {
	vfs.File
	s    *space
	kind kind
	end  int64 // of what Write has written
}

// Write implements vfs.File.
func (f *roomFile) Write(p []byte) (n int, err error) {
	n, err = f.File.Write(p)
	if f.s.wrote.Add(int64(n)) > max(f.s.minFree/8, 1<<20) { // the next regular check may be too late
		f.s.wrote.Store(0)
		f.s.wake()
	}
	err = f.wrote(err, func() error {
		k, err := f.File.Write(p[n:]) // a part may have been written
		n += k
		return err
	})
	f.end += int64(n)
	if f.kind == logFile {
		f.s.logEnd.Store(f.end)
	}
	return n, err
}

// WriteAt implements vfs.File.
func (f *roomFile) WriteAt(p []byte, at int64) (n int, err error) {
	n, err = f.File.WriteAt(p, at)
	err = f.wrote(err, func() error {
		k, err := f.File.WriteAt(p[n:], at+int64(n))
		n += k
		return err
	})
	return n, err
}

// wrote handles err, the result of a write. If the disk was full, it waits for space and then uses the callback to
// write the remaining bytes.
func (f *roomFile) wrote(err error, rest func() error) error {
	if err != nil && noSpace(err) {
		err = f.s.retry(f.kind, err, rest)
	}
	if err != nil {
		return f.s.slow(err)
	}
	return nil
}

// Sync implements vfs.File. It is never repeated: after a failed sync, the operating system may have discarded the data
// and report success the next time.
func (f *roomFile) Sync() error { return f.synced(f.File.Sync()) }

// SyncData implements vfs.File.
func (f *roomFile) SyncData() error { return f.synced(f.File.SyncData()) }

// SyncTo implements vfs.File.
func (f *roomFile) SyncTo(n int64) (all bool, err error) {
	all, err = f.File.SyncTo(n)
	return all, f.synced(err)
}

// synced handles the result of a sync.
func (f *roomFile) synced(err error) error {
	if err != nil {
		f.s.failed(err)
		return f.s.slow(err)
	}
	return nil
}
