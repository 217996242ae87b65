package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/base/control"
)

// inNewDir calls f, which writes to an empty directory, and removes the files if f fails. Until f has finished, a file
// in the directory prevents brokers from using it.
func inNewDir(dir string, f func() error) (err error) {
	names, err := os.ReadDir(dir)
	made := errors.Is(err, fs.ErrNotExist)
	switch {
	case err != nil && !made:
		return err
	case len(names) > 0 && exists(vfs.Default, filepath.Join(dir, restoringName)):
		return ErrRestoring
	case len(names) > 1 || (len(names) == 1 && names[0].Name() != "lost+found"): // exists on a new disk
		return ErrNotEmpty
	}
	if err := makeDirs(dir, ""); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, clean(dir, made))
		}
	}()
	sign := filepath.Join(dir, restoringName)
	note, err := os.OpenFile(sign, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600) // a link that has arrived meanwhile fails
	if err != nil {
		return err
	}
	_, err = note.WriteString("`myelin store restore` or `import` has not finished writing this directory.\n")
	if err := errors.Join(err, note.Close()); err != nil {
		return err
	}
	if err := syncDir(vfs.Default, dir); err != nil {
		return err
	}
	if made { // the parent of an existing directory may not be accessible for this user
		if err := syncDir(vfs.Default, filepath.Dir(filepath.Clean(dir))); err != nil {
			return err
		}
	}
	if err := f(); err != nil {
		return err
	}
	if err := chownAll(dir, dir); err != nil {
		return err
	}
	if err := syncDir(vfs.Default, dir); err != nil {
		return err
	}
	if err := os.Remove(sign); err != nil {
		return err
	}
	return syncDir(vfs.Default, dir)
}

func exists(in FS, file string) bool {
	_, err := in.Stat(file)
	return err == nil
}

// clean empties dir after a failed restore, and removes the marker file restoringName last. If made is set, it removes
// dir too.
func clean(dir string, made bool) error {
	names, err := os.ReadDir(dir)
	for _, x := range names {
		if x.Name() != restoringName && x.Name() != "lost+found" {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, x.Name())))
		}
	}
	if err != nil {
		return err
	}
	if err := os.Remove(filepath.Join(dir, restoringName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if made {
		return os.Remove(dir)
	}
	return nil
}

// makeDirs creates a directory and its missing parents with mode 0700. They get the same owner as
// ownerDir or, if that is empty, as the closest existing parent.
func makeDirs(dir, ownerDir string) error {
	var made []string
	at := filepath.Clean(dir)
	for ; !exists(vfs.Default, at) && at != filepath.Dir(at); at = filepath.Dir(at) {
		made = append(made, at)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if ownerDir == "" {
		ownerDir = at
	}
	for _, x := range made {
		control.MatchOwner(x, ownerDir)
	}
	return nil
}

// chownAll gives the files in dir the same owner as ownerDir, so that a broker can use files that root has created.
func chownAll(dir, ownerDir string) error {
	names, err := os.ReadDir(dir)
	for _, x := range names {
		control.MatchOwner(filepath.Join(dir, x.Name()), ownerDir)
	}
	return err
}
