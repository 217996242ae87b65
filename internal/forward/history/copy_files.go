package history

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/atomicfile"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
)

// maxRetired limits the number of replaced files that are kept because a running query may need them.
const maxRetired = 16

// retiredPath returns the path at which running queries find f after it has been replaced. The next start of the broker
// removes any such file that is left.
func (s *Store) retiredPath(f *file) string { return filepath.Join(s.o.Dir, "."+f.name+".old") }

// openFile opens a file, even if it was replaced since the query began.
func (s *Store) openFile(f *file) (*os.File, error) {
	content, err := os.Open(s.path(f))
	if errors.Is(err, fs.ErrNotExist) {
		return os.Open(s.retiredPath(f))
	}
	return content, err
}

// replace writes a file for each part, and removes old, which may be nil. The change is atomic, both for queries and
// across a crash.
func (c *copier) replace(ctx context.Context, old *file, parts [][]*Record, written time.Time) error {
	for c.removeRetired(); len(c.retired) >= maxRetired; c.removeRetired() {
		if err := clock.Sleep(ctx, 10*time.Millisecond); err != nil {
			return err
		}
	}
	files, contents, err := c.packParts(old, parts, written)
	if err != nil {
		return err
	}
	c.changing.Lock()
	defer c.changing.Unlock()
	isOld := func(f file) bool { return old != nil && f.name == old.name }
	c.mu.Lock()
	pruned := old != nil && !slices.ContainsFunc(c.files, isOld)
	c.mu.Unlock()
	if pruned {
		return errors.New("this node has pruned a file meanwhile")
	}
	if err := c.writeParts(old, files, contents); err != nil {
		return fault.WithHint(fmt.Errorf("write the copy: %w", err), "make room on the disk of the data directory")
	}
	c.mu.Lock()
	c.files = append(slices.DeleteFunc(slices.Clone(c.files), isOld), files...)
	slices.SortFunc(c.files, byEnd)
	c.copies.revision = rand.Text()
	if old != nil {
		delete(c.copies.facts, old.name)
	}
	c.mu.Unlock()
	c.changed()
	if old == nil {
		return nil
	}
	c.retired = append(c.retired, c.retiredPath(old))
	return c.changeAccount(func(a *account) {
		a.Old = ""
		a.New = nil
	})
}

// packParts encodes each group of messages as a history file in memory. The queue position is read from the newest
// file, and any of these files may end up as the newest. So all of them record the current position.
func (c *copier) packParts(old *file, parts [][]*Record, written time.Time) (files []file, contents [][]byte, _ error) {
	c.mu.Lock()
	p := c.progress
	c.mu.Unlock()
	for _, some := range parts {
		content, err := encode(some, p, &c.encoding)
		if err != nil {
			return nil, nil, err
		}
		from, to := periodOf(some)
		f := newFile(from, to, some[len(some)-1].Number, written)
		for !c.isIntact(&f) || (old != nil && f.name == old.name) {
			f = newFile(from, to, f.end, f.written.Add(time.Second))
		}
		f.size = int64(len(content))
		f.count = uint64(len(some))
		files = append(files, f)
		contents = append(contents, content)
	}
	return files, contents, nil
}

// writeParts writes the new files to disk and retires old, which may be nil. The caller holds c.changing.
func (c *copier) writeParts(old *file, files []file, contents [][]byte) (err error) {
	var names []string
	needed := c.o.Cluster.KeepFree()
	for i := range files {
		names = append(names, files[i].name)
		needed += files[i].space()
	}
	if free, total := c.disk(); total > 0 && free < needed {
		return fmt.Errorf("the disk is full: %d MiB must stay free", c.o.Cluster.KeepFree()>>20)
	}
	if old != nil {
		err = c.changeAccount(func(a *account) {
			a.Old = old.name
			a.New = names
		})
	}
	made := 0
	for ; made < len(files) && err == nil; made++ {
		err = c.create(&files[made], contents[made])
	}
	if err == nil && old != nil {
		err = os.Rename(c.path(old), c.retiredPath(old))
	}
	if err != nil {
		for i := range made {
			_ = os.Remove(c.path(&files[i])) // the last one may not exist
		}
		return err
	}
	if old != nil {
		if err := atomicfile.SyncDir(c.o.Dir); err != nil { // the old file is retired, so the new files must stay
			c.o.Logger.Warn("the history may have some messages twice after a power cut", "err", err,
				"hint", "check the disk of the data directory")
		}
	}
	return nil
}

// undoReplace rolls back a file replacement that a crash has interrupted. If the old file still exists, undoReplace
// removes the new files.
func (s *Store) undoReplace(a *account) error {
	if _, ok := parseName(a.Old); !ok {
		return nil
	}
	if _, err := os.Stat(filepath.Join(s.o.Dir, a.Old)); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, name := range a.New {
		err := os.Remove(filepath.Join(s.o.Dir, filepath.Base(name)))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("undo an interrupted copy of the history: %w", err)
		}
	}
	return nil
}

// removeRetired removes the files that were replaced, unless a query runs.
func (c *copier) removeRetired() {
	if len(c.readers) > 0 {
		return
	}
	for _, path := range c.retired {
		_ = os.Remove(path) // the next start tries again
	}
	c.retired = nil
}
