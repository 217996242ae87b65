//go:build unix

package stories

import (
	"math/rand/v2"
	"os"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/test/limitfs"
)

// volume is the disk of a node.
type volume interface {
	vfs.FS
	// dir returns the data directory.
	dir() string
	// afterCrash returns a copy with the data that would survive a crash now.
	afterCrash() volume
}

// memoryVolume has no limit. A crash loses the data that is not synced.
type memoryVolume struct{ *vfs.MemFS }

func newMemoryVolume() volume { return memoryVolume{vfs.NewCrashableMem()} }

func (memoryVolume) dir() string { return "data" }

func (v memoryVolume) afterCrash() volume {
	return memoryVolume{v.CrashClone(vfs.CrashCloneCfg{RNG: rand.New(rand.NewPCG(0, 0))})}
}

// gauge is a file system that reports less than disk.min_free while full is set.
type gauge struct {
	vfs.FS
	full *atomic.Bool
}

// GetDiskUsage implements vfs.FS.
func (g gauge) GetDiskUsage(string) (vfs.DiskUsage, error) {
	const size = 1 << 30
	if g.full.Load() {
		return vfs.DiskUsage{TotalBytes: size, AvailBytes: 40 << 20, UsedBytes: size - 40<<20}, nil
	}
	return vfs.DiskUsage{TotalBytes: size, AvailBytes: size}, nil
}

// smallVolume has a limited size. It uses real files, so that its data does not count as memory. A crash loses nothing
// that was written.
type smallVolume struct {
	*limitfs.FS
	parent, path string
	size         int64
	short        atomic.Bool // other programs take all space except three quarters of disk.min_free
}

func newSmallVolume(parent string, size int64) *smallVolume {
	return &smallVolume{FS: limitfs.New(unsyncedFS{vfs.Default}, size), parent: parent, path: must(os.MkdirTemp(parent, "")), size: size}
}

func (v *smallVolume) dir() string { return v.path }

func (v *smallVolume) afterCrash() volume {
	clone := newSmallVolume(v.parent, v.size)
	clone.short.Store(v.short.Load())
	must(vfs.Clone(v, clone, v.path, clone.path))
	return clone
}

// GetDiskUsage implements vfs.FS.
func (v *smallVolume) GetDiskUsage(dir string) (vfs.DiskUsage, error) {
	usage, err := v.FS.GetDiskUsage(dir)
	if v.short.Load() {
		usage.AvailBytes = min(usage.AvailBytes, uint64(v.size/minFreePart/4*3))
	}
	return usage, err
}

// unsyncedFS saves the time of syncs.
type unsyncedFS struct{ vfs.FS }

func (x unsyncedFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return withoutSyncs(x.FS.Create(name, c))
}

func (x unsyncedFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	return withoutSyncs(x.FS.OpenReadWrite(name, c, o...))
}

func (x unsyncedFS) OpenDir(name string) (vfs.File, error) { return withoutSyncs(x.FS.OpenDir(name)) }

type unsyncedFile struct{ vfs.File }

func withoutSyncs(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return unsyncedFile{f}, nil
}

func (unsyncedFile) Sync() error                { return nil }
func (unsyncedFile) SyncData() error            { return nil }
func (unsyncedFile) SyncTo(int64) (bool, error) { return true, nil }
