package atomicfile

import (
	"os"
	"path/filepath"
)

// MoveInto moves the named file or directory into a new, uniquely named subdirectory of dir, so that nothing is
// overwritten. It creates dir if necessary.
func MoveInto(dir, name string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	to, err := os.MkdirTemp(dir, "")
	if err != nil {
		return err
	}
	if err := os.Rename(name, filepath.Join(to, filepath.Base(name))); err != nil {
		return err
	}
	for _, changed := range []string{to, dir, filepath.Dir(dir), filepath.Dir(name)} {
		if err := SyncDir(changed); err != nil {
			return err
		}
	}
	return nil
}
