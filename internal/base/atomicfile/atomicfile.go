// Package atomicfile replaces a file as a whole, so that readers and a crash see the old content or the new one.
package atomicfile

import (
	"errors"
	"os"
	"path/filepath"
)

// Replace replaces the file name by what write puts into a new one, whose mode is 0600 unless write changes it. After
// an error the old file is still there. The new content is on the disk when Replace returns without an error.
func Replace(name string, write func(*os.File) error) error {
	dir := filepath.Dir(name)
	f, err := os.CreateTemp(dir, "."+filepath.Base(name)+".*")
	if err != nil {
		return err
	}
	if err = write(f); err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = os.Rename(f.Name(), name)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	if d, err := os.Open(dir); err == nil { // some file systems do not support this; the file itself is complete anyway
		_ = d.Sync()
		_ = d.Close()
	}
	return nil
}
