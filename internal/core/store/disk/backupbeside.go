package disk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/base/control"
)

// SkippedLinks returns the symbolic links in a data directory whose targets a backup leaves out. A backup does not
// follow them because it may run as root, and must not copy whatever the broker's user has linked to.
func SkippedLinks(dir string) (links []string) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil // the backup reports the error
	}
	defer root.Close() //nolint:errcheck // it was only read
	for _, pattern := range besidePatterns() {
		if link := blockingLink(root, path.Dir(pattern)); link != "" {
			links = append(links, filepath.Join(dir, link))
		}
		names, _ := matchFiles(root, pattern) // the backup reports the error
		for _, name := range names {
			if isLink(root, name) {
				links = append(links, filepath.Join(dir, name))
			}
		}
	}
	return slices.Compact(links)
}

// WarnOfSkippedLinks logs the symbolic links that a backup of a data directory does not follow.
func WarnOfSkippedLinks(log *slog.Logger, dir string) {
	if links := SkippedLinks(dir); len(links) > 0 {
		log.Warn("the backup lacks files behind symbolic links", "links", links, "hint", "copy these files yourself")
	}
}

// besidePatterns returns the patterns of the files that a backup takes, apart from the store and the history.
func besidePatterns() []string {
	return []string{
		"tokens", "last-seen.jsonl", "activity.jsonl", "alarms.jsonl", "declarations.jsonl",
		"monitor/alerts.json", "monitor/devices/*.jsonl", "had-authentication", "had-acl",
	}
}

// copyBeside copies the files that the program keeps next to the store in dir. The parameter copied is the destination
// directory. Copying is safe while the program runs, because each file is only appended to or replaced as a whole.
// TestABackupHasTheFilesOfAllParts fails if a file is forgotten.
func copyBeside(ctx context.Context, dir, copied string) error {
	if err := copyHistory(ctx, dir, copied); err != nil {
		return err
	}
	if err := copyFiles(ctx, dir, copied, append(besidePatterns(), IDFile)...); err != nil {
		return err
	}
	err := os.Rename(filepath.Join(copied, IDFile), filepath.Join(copied, CopyOfFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// IDFile holds the identity of a single broker. In a backup, the file is renamed to CopyOfFile. So bridges see a broker
// that starts from the backup as a different broker, but a cluster can still tell where the data came from.
const (
	IDFile     = "broker-id"
	CopyOfFile = "copy-of"
)

// copyFiles copies the regular files that match some patterns from one data directory to another.
func copyFiles(ctx context.Context, dir, copied string, patterns ...string) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close() //nolint:errcheck // it was only read
	for _, pattern := range patterns {
		names, err := matchFiles(root, pattern)
		if err != nil {
			return fmt.Errorf("copy %s: %w", pattern, err)
		}
		for _, name := range names {
			err := copyIfRegular(root, filepath.FromSlash(name), copied)
			if err := cmp.Or(ctx.Err(), err); err != nil && !errors.Is(err, fs.ErrNotExist) { // it may have been removed
				return fmt.Errorf("copy %s: %w", name, err)
			}
		}
	}
	return nil
}

// matchFiles returns the names that match a pattern, which has wildcards only in its last element. It returns an error
// for a folder that cannot be read, which fs.Glob would take for an empty folder.
func matchFiles(root *os.Root, pattern string) (names []string, _ error) {
	folder := path.Dir(pattern)
	if blockingLink(root, folder) != "" {
		return nil, nil // SkippedLinks names the link
	}
	entries, err := fs.ReadDir(root.FS(), folder)
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR) {
		return nil, err
	}
	for _, entry := range entries {
		name := path.Join(folder, entry.Name())
		if matches, _ := path.Match(pattern, name); matches { // the patterns are valid
			names = append(names, name)
		}
	}
	return names, nil
}

// blockingLink looks at folder and its parents for a symbolic link that cannot be followed within root. It returns the
// path of that link, or "" if there is none.
func blockingLink(root *os.Root, folder string) string {
	for ; folder != "."; folder = path.Dir(folder) {
		if _, err := root.Stat(folder); err != nil && isLink(root, folder) {
			return folder
		}
	}
	return ""
}

func isLink(root *os.Root, name string) bool {
	info, err := root.Lstat(name)
	return err == nil && info.Mode().Type() == fs.ModeSymlink
}

// copyIfRegular copies a file of root to the same place in another directory, with the folders above it.
func copyIfRegular(root *os.Root, name, copied string) error {
	info, err := root.Lstat(name)
	if err != nil || !info.Mode().IsRegular() {
		return err
	}
	to := filepath.Join(copied, name)
	if err := makeDirs(filepath.Dir(to), root.Name()); err != nil {
		return err
	}
	if err := copyPrivately(root, name, to); err != nil {
		return err
	}
	control.MatchOwner(to, root.Name())
	for folder := filepath.Dir(name); folder != "."; folder = filepath.Dir(folder) {
		if err := syncDir(vfs.Default, filepath.Join(copied, folder)); err != nil {
			return err
		}
	}
	return nil
}

// HistoryDir is the folder of a data directory that holds the message history. Its files never change, but a cluster
// node may replace a file with new files.
const HistoryDir = "history"

// copyHistory copies the HistoryDir of one data directory to another, if there is one.
func copyHistory(ctx context.Context, dir, copied string) error {
	from := filepath.Join(dir, HistoryDir)
	to := filepath.Join(copied, HistoryDir)
	files, err := os.ReadDir(from)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if isForeignLink(from, dir) {
		return fmt.Errorf("copy the history: %s is a link to another user's directory; run this as the broker's user", from)
	}
	if err := errors.Join(err, os.Mkdir(to, 0o700)); err != nil {
		return err
	}
	control.MatchOwner(to, dir)
	for taken, whole := map[string]bool{}, false; !whole; {
		if err := takeFiles(ctx, from, to, files, taken); err != nil {
			return fmt.Errorf("copy the history: %w", err)
		}
		files, err = os.ReadDir(from)
		if err == nil {
			whole, err = dropVanished(to, files, taken)
		}
		if err != nil {
			return fmt.Errorf("copy the history: %w", err)
		}
	}
	return errors.Join(chownAll(to, dir), syncDir(vfs.Default, to))
}

// isForeignLink reports whether name is a symbolic link to something that the owner of dataDir does not own, while this
// process runs as another user. Root must not follow such a link, because it gives the copies to that owner.
func isForeignLink(name, dataDir string) bool {
	owner, _ := control.Owner(dataDir)
	targetOwner, _ := control.Owner(name)
	info, err := os.Lstat(name)
	return err == nil && info.Mode().Type() == fs.ModeSymlink && owner != targetOwner && owner != os.Geteuid()
}

// takeFiles copies the listed files from one directory to another. The set taken holds the names already copied: these
// files are skipped, and new names are added. A file that no longer exists is not an error.
func takeFiles(ctx context.Context, from, to string, files []fs.DirEntry, taken map[string]bool) error {
	for _, f := range files {
		// A file whose name begins with a dot is still being written.
		if taken[f.Name()] || !f.Type().IsRegular() || strings.HasPrefix(f.Name(), ".") {
			continue
		}
		taken[f.Name()] = true
		err := linkOrCopy(vfs.Default, filepath.Join(from, f.Name()), filepath.Join(to, f.Name()))
		if err := cmp.Or(ctx.Err(), err); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// dropVanished deletes files from a copy of the history if their originals have vanished. That happens when a node
// rewrites its messages into new files. It then also deletes the copied JSON files, which describe unfinished
// replacements.
//
// The parameters are the directory of the copy, the current listing of the source, and the set of names copied so far.
// The result whole is true if no file has vanished.
func dropVanished(to string, files []fs.DirEntry, taken map[string]bool) (whole bool, _ error) {
	vanished := maps.Clone(taken)
	for _, f := range files {
		delete(vanished, f.Name())
	}
	if len(vanished) == 0 {
		return true, nil
	}
	for name := range taken {
		if !vanished[name] && filepath.Ext(name) != ".json" {
			continue
		}
		delete(taken, name)
		if err := os.Remove(filepath.Join(to, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return false, err
		}
	}
	return false, nil
}
