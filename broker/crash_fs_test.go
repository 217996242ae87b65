package broker

import (
	"errors"
	"math/rand/v2"
	"os"
	"strings"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// powerFS is a file system in memory that can lose its power. It counts operations, and calls hit before each one that
// changes something. hit returns the operation's error.
type powerFS struct {
	vfs.FS
	mem *vfs.MemFS
	n   atomic.Int64
}

func newPlug(mem *vfs.MemFS, under vfs.FS, hit func(n int64, op errorfs.Op) error) *powerFS {
	p := &powerFS{mem: mem}
	p.FS = errorfs.Wrap(under, errorfs.InjectorFunc(func(op errorfs.Op) error {
		switch {
		case op.Kind.ReadOrWrite() == errorfs.OpIsRead:
			return nil
		case op.Kind == errorfs.OpLock, op.Kind == errorfs.OpFileClose, op.Kind == errorfs.OpFilePreallocate:
			return nil // they do not survive anyway
		}
		return hit(p.n.Add(1), op)
	}))
	return p
}

// after returns the disk as it is after a power cut now: with everything that was synced, and percent of the rest.
func (p *powerFS) after(percent int, seed uint64) *vfs.MemFS {
	return p.mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rand.New(rand.NewPCG(seed, 3))})
}

// journal is a file system that keeps the order in which files are created and removed, like file systems with a
// journal. The database relies on that. Without it a crash keeps either all names that were not synced, or none.
type journal struct{ vfs.FS }

func (j journal) keep(name string, err error) error {
	if err != nil {
		return err
	}
	d, err := j.FS.OpenDir(j.FS.PathDir(name))
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// Create implements vfs.FS.
func (j journal) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := j.FS.Create(name, c)
	return f, j.keep(name, err)
}

// ReuseForWrite implements vfs.FS.
func (j journal) ReuseForWrite(old, name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := j.FS.ReuseForWrite(old, name, c)
	return f, j.keep(name, err)
}

// Link, Rename, Remove and MkdirAll implement vfs.FS.
func (j journal) Link(old, name string) error   { return j.keep(name, j.FS.Link(old, name)) }
func (j journal) Rename(old, name string) error { return j.keep(name, j.FS.Rename(old, name)) }
func (j journal) Remove(name string) error      { return j.keep(name, j.FS.Remove(name)) }
func (j journal) MkdirAll(name string, perm os.FileMode) error {
	return j.keep(name, j.FS.MkdirAll(name, perm))
}

// lyingFS is a file system that does not sync files with this suffix.
type lyingFS struct {
	vfs.FS
	suffix string
}

func (l lyingFS) lie(name string, f vfs.File, err error) (vfs.File, error) {
	if err == nil && strings.HasSuffix(name, l.suffix) {
		f = unsynced{f}
	}
	return f, err
}

// Create implements vfs.FS.
func (l lyingFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := l.FS.Create(name, c)
	return l.lie(name, f, err)
}

// ReuseForWrite implements vfs.FS.
func (l lyingFS) ReuseForWrite(old, name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := l.FS.ReuseForWrite(old, name, c)
	return l.lie(name, f, err)
}

// unsynced is a file that only pretends to sync.
type unsynced struct{ vfs.File }

// Sync, SyncData and SyncTo implement vfs.File.
func (unsynced) Sync() error                  { return nil }
func (unsynced) SyncData() error              { return nil }
func (unsynced) SyncTo(n int64) (bool, error) { return false, nil }
