package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"sync/atomic"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// dirCheck detects that the data directory was deleted, moved or hidden by a mount while the store is using it. The
// operating system reports no error in this case, because the open files continue to exist without a name.
type dirCheck struct {
	dir, lock vfs.FileInfo // as they were when the store was opened
	log       atomic.Pointer[string]
	manifest  atomic.Pointer[string]
}

// begin records the directory and the lock file. As the lock file is open, its inode number cannot be reused.
func (p *dirCheck) begin(in vfs.FS, dir string) (err error) {
	if p.dir, err = in.Stat(dir); err != nil {
		return err
	}
	p.lock, err = in.Stat(in.PathJoin(dir, lockName))
	return err
}

// wrote records the name of a file that the database has created.
func (p *dirCheck) wrote(name, base string) {
	switch {
	case strings.HasSuffix(base, ".log"):
		p.log.Store(&name)
	case strings.HasPrefix(base, "MANIFEST-"):
		p.manifest.Store(&name)
	}
}

// check returns an error if a file that the store writes to is missing.
func (p *dirCheck) check(in vfs.FS, dir string) error {
	for _, x := range []struct {
		name string
		was  vfs.FileInfo
	}{{dir, p.dir}, {in.PathJoin(dir, lockName), p.lock}} {
		switch now, err := in.Stat(x.name); {
		case isMissing(err):
			return fmt.Errorf("%s was deleted or moved while the broker uses it", x.name)
		case err == nil && !sameFile(x.was, now):
			return fmt.Errorf("%s was replaced by another one while the broker uses it", x.name)
		}
	}
	for _, current := range []*atomic.Pointer[string]{&p.log, &p.manifest} {
		name := current.Load()
		if name == nil {
			continue
		}
		if _, err := in.Stat(*name); isMissing(err) && current.Load() == name { // otherwise the database has deleted it
			return fmt.Errorf("%s was deleted while the broker uses it", *name)
		}
	}
	return nil
}

// isMissing reports whether err means that a file does not exist.
func isMissing(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) || errors.Is(err, syscall.ESTALE)
}
