//go:build !unix

package atomicfile

import (
	"errors"
	"io/fs"
	"os"
)

// Lock opens the file, and creates it if necessary. This system has no file locks: of two simultaneous edits,
// one may be lost.
func Lock(name string) (f *os.File, created bool, err error) {
	f, err = os.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		f, err = os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
		created = err == nil
	}
	return f, created, err
}

func KeepOwner(*os.File, fs.FileInfo) {}
