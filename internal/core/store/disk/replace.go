package disk

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/base/control"
)

// Replace replaces the contents of the data directory dir with a full copy of another data directory. The old contents
// move to a new subfolder of dir, whose path is returned. Unlike a backup, the copy includes every folder, shares no
// file with the original, and belongs to the owner of dir. No broker may be using dir, and the caller must hold the
// lock of the source directory.
func Replace(ctx context.Context, dir, from string) (kept string, err error) {
	l, err := Lock(dir)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	before, err := os.ReadDir(dir)
	if err != nil {
		return "", err
	}
	source, err := os.OpenRoot(from)
	if err != nil {
		return "", err
	}
	defer source.Close()                           //nolint:errcheck // it was only read
	copied, err := os.MkdirTemp(dir, ".arriving-") // inside, because dir may be a disk of its own
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(copied)) }()
	if err := copyTree(ctx, source, ".", copied, dir); err != nil {
		return "", err
	}
	after, err := os.ReadDir(copied)
	if err != nil {
		return "", err
	}
	if kept, err = os.MkdirTemp(dir, "former-"); err != nil {
		return "", err
	}
	control.MatchOwner(kept, dir)
	if err := moveAll(before, dir, kept); err != nil {
		return "", err
	}
	return kept, moveAll(after, copied, dir)
}

// AddFolder copies a folder into the data directory dir under the given name. The copy belongs to the owner of dir. If
// the name already exists, AddFolder does nothing.
func AddFolder(ctx context.Context, dir, name string, from *os.Root) (err error) {
	to := filepath.Join(dir, name)
	if _, err := os.Lstat(to); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	copied, err := os.MkdirTemp(dir, ".arriving-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(copied)) }()
	if err := copyTree(ctx, from, ".", copied, dir); err != nil {
		return err
	}
	control.MatchOwner(copied, dir)
	if err := os.Rename(copied, to); err != nil {
		return err
	}
	return syncDir(vfs.Default, dir)
}

// staysInPlace reports whether a file must be neither copied nor moved, because it is not part of the data. Copying the
// lock file would even release the lock, by closing a second descriptor of it.
func staysInPlace(name string) bool { return name == lockName || name == "lost+found" }

// copyTree recursively copies the contents of a folder in root into an empty folder. The copies get the same owner as
// ownerDir. It never follows a link out of root, even if a file is replaced by a link during the copy.
func copyTree(ctx context.Context, root *os.Root, from, to, ownerDir string) error {
	files, err := fs.ReadDir(root.FS(), filepath.ToSlash(from))
	if err != nil {
		return err
	}
	for _, f := range files {
		source := filepath.Join(from, f.Name())
		target := filepath.Join(to, f.Name())
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case staysInPlace(f.Name()), f.Type() == fs.ModeSocket:
			continue
		case f.IsDir():
			if err = os.Mkdir(target, 0o700); err == nil {
				err = copyTree(ctx, root, source, target, ownerDir)
			}
		case f.Type().IsRegular():
			err = copyPrivately(root, source, target)
		default:
			err = fmt.Errorf("%s is a link or a special file", filepath.Join(root.Name(), source))
		}
		if err != nil {
			return err
		}
		control.MatchOwner(target, ownerDir)
	}
	return syncDir(vfs.Default, to)
}

// copyPrivately writes a copy of a file to the disk, with mode 0600.
func copyPrivately(root *os.Root, from, to string) error {
	r, err := root.Open(from)
	if err != nil {
		return err
	}
	defer r.Close() //nolint:errcheck // it was only read
	w, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(w, r)
	return errors.Join(err, w.Sync(), w.Close())
}

func moveAll(files []fs.DirEntry, from, to string) error {
	for _, f := range files {
		if staysInPlace(f.Name()) {
			continue
		}
		if err := os.Rename(filepath.Join(from, f.Name()), filepath.Join(to, f.Name())); err != nil {
			return err
		}
	}
	return syncDir(vfs.Default, to)
}
