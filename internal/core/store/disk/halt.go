package disk

import (
	"os"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// halt blocks Pebble's goroutines after a fatal file error, to keep them from crashing the process. The process should
// keep serving the clients that do not need the disk.
//
// Pebble panics if it cannot create, write or sync its log, its manifest or its directory. Recovering does not help:
// the panic either happens in Pebble's own goroutines, or leaves its locks in a state that ends the process anyway. So
// Pebble is never told of such an error. Instead, the engine is marked as failed, and the file operation never returns.
// This is safe, because nothing is acknowledged any more, and messages can still be read.
type halt struct {
	once   sync.Once
	halted chan struct{} // closed by the first failure, after which the database cannot be closed
}

// here makes the engine fail and never returns.
func (h *halt) here(e *Engine, err error) {
	e.databaseFailed(err)
	h.once.Do(func() { close(h.halted) })
	select {}
}

// haltFS is the file system that the database uses.
type haltFS struct {
	vfs.FS
	e *Engine
}

// Unwrap implements vfs.FS.
func (h *haltFS) Unwrap() vfs.FS { return h.FS }

// isVital reports whether Pebble would panic if this file failed.
func (h *haltFS) isVital(name string) bool {
	base := h.PathBase(name)
	return h.e.space.in(name) &&
		(strings.HasSuffix(base, ".log") || strings.HasPrefix(base, "MANIFEST-") || strings.HasPrefix(base, "marker."))
}

func (h *haltFS) wrote(name string, err error) {
	if err == nil && h.e.space.in(name) {
		h.e.dirCheck.wrote(name, h.PathBase(name))
	}
}

func (h *haltFS) file(vital bool, f vfs.File, err error) (vfs.File, error) {
	switch {
	case !vital:
		return f, err
	case err != nil:
		h.e.halt.here(h.e, err)
	}
	return &haltFile{f, h.e}, nil
}

// Create implements vfs.FS.
func (h *haltFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := h.FS.Create(name, c)
	h.wrote(name, err)
	return h.file(h.isVital(name), f, err)
}

// ReuseForWrite implements vfs.FS.
func (h *haltFS) ReuseForWrite(old, name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := h.FS.ReuseForWrite(old, name, c)
	h.wrote(name, err)
	return h.file(h.isVital(name), f, err)
}

// OpenDir implements vfs.FS.
func (h *haltFS) OpenDir(name string) (vfs.File, error) {
	f, err := h.FS.OpenDir(name)
	return h.file(h.e.space.in(h.PathJoin(name, "x")) && !os.IsNotExist(err), f, err)
}

// haltFile is a file whose failure would make Pebble panic.
type haltFile struct {
	vfs.File
	e *Engine
}

// ok halts the database, and never returns, if an operation has failed. The exception is a full disk, which Pebble
// tolerates while it is being closed.
func (f *haltFile) ok(err error) error {
	if err != nil && !noSpace(err) {
		f.e.halt.here(f.e, err)
	}
	return err
}

// Write implements vfs.File.
func (f *haltFile) Write(p []byte) (n int, err error) {
	n, err = f.File.Write(p)
	return n, f.ok(err)
}

// WriteAt implements vfs.File.
func (f *haltFile) WriteAt(p []byte, at int64) (n int, err error) {
	n, err = f.File.WriteAt(p, at)
	return n, f.ok(err)
}

// Sync implements vfs.File.
func (f *haltFile) Sync() error { return f.ok(f.File.Sync()) }

// SyncData implements vfs.File.
func (f *haltFile) SyncData() error { return f.ok(f.File.SyncData()) }

// SyncTo implements vfs.File.
func (f *haltFile) SyncTo(n int64) (all bool, err error) {
	all, err = f.File.SyncTo(n)
	return all, f.ok(err)
}

// Close implements vfs.File.
func (f *haltFile) Close() error { return f.ok(f.File.Close()) }
