// Package atomicfile replaces files atomically, so that a reader sees either the old or the new content, even after a
// crash.
package atomicfile

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"github.com/myelin-mqtt/myelin/internal/base/intact"
)

// Write atomically replaces the named file with one that has this content. See Replace.
func Write(name string, content []byte) error {
	return Replace(name, func(f *os.File) error {
		_, err := f.Write(content)
		return err
	})
}

// Replace atomically replaces the named file. It calls write to fill a new file, whose mode is 0600 unless write
// changes it. On success, the new content is on disk. On failure, the old file is unchanged, unless only the final sync
// of the directory failed.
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
		if err = os.Rename(f.Name(), name); errors.Is(err, syscall.EBUSY) {
			err = fmt.Errorf("%w; if the file is mounted alone, mount its folder instead", err)
		}
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	err = SyncDir(dir)
	intact.Renew(name)
	return err
}

// RemoveLeftovers removes the temporary copies of the named file that a crash during Replace has left. Call it only
// while nothing replaces the file. It reports no errors, because a copy only takes space.
func RemoveLeftovers(name string) {
	dir := filepath.Dir(name)
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		number, isCopy := strings.CutPrefix(e.Name(), "."+filepath.Base(name)+".")
		if isCopy && number != "" && strings.Trim(number, "0123456789") == "" {
			_ = os.Remove(filepath.Join(dir, e.Name()))
		}
	}
}

// SyncDir flushes a directory's entries to disk. It does nothing where directories cannot be synced.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err == nil {
		err = d.Sync()
		_ = d.Close()
	}
	if err == nil || isSyncUnsupported(err) {
		return nil
	}
	return fmt.Errorf("the change may not survive a power cut: %w", err)
}

// isSyncUnsupported reports whether an error means that a folder can never be synced: on Windows, on some network file
// systems, or because this user may write to the folder but not read it.
func isSyncUnsupported(err error) bool {
	return runtime.GOOS == "windows" || errors.Is(err, errors.ErrUnsupported) || errors.Is(err, fs.ErrPermission) ||
		errors.Is(err, syscall.EINVAL) || errors.Is(err, syscall.EBADF)
}

// ReplaceLines replaces the named file with text, atomically if possible. The callback prepare sets the new file's
// owner and mode.
//
// If the file is itself a mount point, or its directory is not writable, the file is overwritten in place. Overwriting
// is safe against a full disk, but not against a power cut. The file is temporarily padded with empty lines, so its
// format must allow them.
func ReplaceLines(name string, text []byte, prepare func(*os.File) error) error {
	err := replaceKeepingFile(name, text, func(f *os.File) error {
		errPrepare := prepare(f)
		_, err := f.Write(text)
		return errors.Join(errPrepare, err)
	})
	if !errors.Is(err, syscall.EBUSY) && !errors.Is(err, syscall.EROFS) && !errors.Is(err, fs.ErrPermission) {
		return err
	}
	f, errOpen := os.OpenFile(name, os.O_WRONLY, 0)
	if errors.Is(errOpen, fs.ErrNotExist) {
		return err
	} else if errOpen != nil {
		return errOpen
	}
	defer intact.Renew(name)
	return errors.Join(overwrite(f, text), f.Close())
}

// replaceKeepingFile is like Replace, but then also writes text into the original file and gives it its name back. So
// its access list stays, and a container that has mounted it alone sees the change. The name always has a whole text.
func replaceKeepingFile(name string, text []byte, write func(*os.File) error) error {
	aside := filepath.Join(filepath.Dir(name), "."+filepath.Base(name)+"."+rand.Text())
	if runtime.GOOS == "windows" || os.Link(name, aside) != nil {
		return Replace(name, write)
	}
	defer os.Remove(aside)
	original, err := os.OpenFile(aside, os.O_WRONLY, 0)
	if err != nil {
		return Replace(name, write)
	}
	defer original.Close()
	var standIn *os.File // locked, because an edit of it would be lost
	err = Replace(name, func(f *os.File) (err error) {
		standIn, _, err = Lock(f.Name())
		return errors.Join(err, write(f))
	})
	defer standIn.Close()
	if err != nil {
		return err
	}
	defer intact.Renew(name)
	if err := overwrite(original, text); err != nil {
		return fmt.Errorf("the file is changed, but not its other links and mounts: %w", err)
	}
	return errors.Join(os.Rename(aside, name), SyncDir(filepath.Dir(name)))
}

// overwrite replaces the content of f with text, in place. It pads the file with empty lines, so that between any two
// system calls f holds either all the old lines or all the new lines.
func overwrite(f *os.File, text []byte) error {
	old, err := f.Stat()
	if err != nil {
		return err
	}
	size := int64(len(text))
	padding := func(n int64) []byte { return bytes.Repeat([]byte("\n"), int(max(n, 0))) }
	if _, err := f.WriteAt(padding(size-old.Size()), old.Size()); err != nil { // claims the space
		return errors.Join(err, f.Truncate(old.Size()))
	}
	if _, err := f.WriteAt(slices.Concat(text, padding(old.Size()-size)), 0); err != nil {
		return err
	}
	return errors.Join(f.Truncate(size), f.Sync())
}
