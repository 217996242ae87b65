package disk

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/sstable/colblk"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/core/store/catalogdb"
)

// Pebble stops reading at the first unreadable block of any table, so that one bad block can hide all records.
// Therefore, salvage copies the readable part of each damaged table to memory, and opens the database again with the
// copies instead of the files. Where the newest version of a record is lost, an older one may appear.

// patchedFS replaces some files of a file system by files in memory.
type patchedFS struct {
	vfs.FS
	patches *vfs.MemFS
}

// Open implements vfs.FS.
func (p patchedFS) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	if f, err := p.patches.Open(p.PathBase(name)); err == nil {
		return f, nil
	}
	return p.FS.Open(name, o...)
}

// Stat implements vfs.FS.
func (p patchedFS) Stat(name string) (vfs.FileInfo, error) {
	if fi, err := p.patches.Stat(p.PathBase(name)); err == nil {
		return fi, nil
	}
	return p.FS.Stat(name)
}

// List implements vfs.FS. It includes missing files that have a replacement.
func (p patchedFS) List(dir string) ([]string, error) {
	names, err := p.FS.List(dir)
	if err != nil {
		return nil, err
	}
	more, err := p.patches.List("")
	for _, name := range more {
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names, err
}

// salvage reopens the database without the unreadable parts of its tables, and calls lost for each of them.
func (v *View) salvage(ctx context.Context, lost func(Fault)) error {
	in := patchedFS{v.fs, vfs.NewMem()}
	levels, err := v.db.SSTables()
	for ; err != nil; levels, err = v.db.SSTables() {
		name := missingTable(err)
		if name == "" || exists(in.patches, name) {
			return fmt.Errorf("list the tables: %w", err)
		}
		if err := v.copyReadable(ctx, name, in.patches, func(_, _ []byte, _ error) {}); err != nil { // reported below
			return err
		}
		if err := v.reopen(in); err != nil {
			return err
		}
	}
	for name, t := range tableFiles(levels) {
		if err := ctx.Err(); err != nil {
			return err
		}
		if _, err := v.verify(ctx, name); err == nil {
			continue
		}
		err := v.copyReadable(ctx, name, in.patches, func(from, to []byte, err error) {
			if from == nil {
				from = t.Smallest.UserKey
			}
			if to == nil {
				to = t.Largest.UserKey
			}
			lost(Fault{File: name, Of: v.describeRange(from, to), What: tableFault(err)})
		})
		if err != nil {
			return fmt.Errorf("copy what can be read of %s: %w", name, err)
		}
	}
	return v.reopen(in)
}

// patchLogs replaces damaged logs by copies in memory that end before the first unreadable record.
func (v *View) patchLogs(damaged []*logScan) error {
	in := patchedFS{v.fs, vfs.NewMem()}
	for _, s := range damaged {
		end := s.bad
		if s.part { // including the incomplete record
			end = s.start
		}
		if err := copyLog(in, s.name, end, s.num); err != nil {
			return fmt.Errorf("copy what can be read of %s: %w", s.name, err)
		}
		v.lost = append(v.lost, Fault{File: in.PathBase(s.name), Of: fmt.Sprintf("from offset %d on", end), What: s.damage})
	}
	v.fs = in
	return nil
}

// copyLog copies the first size bytes of a log, followed by the chunk that marks its end.
func copyLog(in patchedFS, name string, size int64, num uint32) error {
	from, err := in.FS.Open(name)
	if err != nil {
		return err
	}
	defer from.Close() //nolint:errcheck // it was only read
	text := make([]byte, size, size+logBlock+logHeader)
	if _, err := io.ReadFull(from, text); err != nil {
		return err
	}
	if left := logBlock - len(text)%logBlock; left < syncHeader {
		text = append(text, make([]byte, left)...)
	}
	text = append(text, 0, 0, 0, 0, 0, 0, endOfLog) // has no checksum and no payload
	text = binary.LittleEndian.AppendUint32(text, num+1)
	to, err := in.patches.Create(in.PathBase(name), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = to.Write(text)
	return errors.Join(err, to.Close())
}

// missingTable extracts the name of a missing table file from an error of Pebble, or returns "". The name is available
// only in the error's text.
func missingTable(err error) string {
	m := regexp.MustCompile(`file (\d+) \(type sstable\) unknown`).FindStringSubmatch(err.Error())
	if m == nil {
		return ""
	}
	return m[1] + ".sst"
}

// reopen opens the database again with another file system.
func (v *View) reopen(in FS) error {
	err := v.db.Close()
	v.db = nil
	if err == nil {
		v.db, err = v.openDB(in, true)
	}
	if err != nil {
		return fmt.Errorf("open the database again: %w", err)
	}
	return nil
}

// copyReadable copies the readable part of a table to a file of the same name, and calls lost for each unreadable range
// of keys. A nil key means the first or the last key of the table.
func (v *View) copyReadable(ctx context.Context, name string, to vfs.FS, lost func(from, to []byte, err error)) (err error) {
	f, err := to.Create(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	o := sstable.WriterOptions{Comparer: pebble.DefaultComparer, TableFormat: databaseFormat.MaxTableFormat()}
	w := sstable.NewRawWriter(objstorageprovider.NewFileWritable(f), o)
	defer func() { err = errors.Join(err, w.Close()) }()
	r, err := v.table(ctx, name)
	if err != nil {
		lost(nil, nil, err)
		return nil
	}
	defer r.Close() //nolint:errcheck // it was only read
	ends, err := blockEnds(ctx, r)
	if err != nil {
		lost(nil, nil, err)
		return nil
	}
	if err := copyRecords(r, w, ends, lost); err != nil {
		return err
	}
	spans, err := r.NewRawRangeDelIter(ctx, sstable.NoFragmentTransforms, sstable.NoReadEnv)
	if err != nil || spans == nil {
		return nil // deleted records may appear again
	}
	defer spans.Close()
	for s, err := spans.First(); s != nil && err == nil; s, err = spans.Next() {
		if err := w.EncodeSpan(*s); err != nil {
			return err
		}
	}
	return nil
}

// copyRecords copies the readable blocks of a table. ends contains the last key of each block.
func copyRecords(r *sstable.Reader, w sstable.RawWriter, ends [][]byte, lost func(from, to []byte, err error)) error {
	it, err := r.NewIter(sstable.NoTransforms, nil, nil, sstable.AssertNoBlobHandles)
	if err != nil {
		lost(nil, nil, err)
		return nil
	}
	defer it.Close() //nolint:errcheck // its error is looked at below
	kv := it.First()
	for next := 0; ; { // next is the first block that has not been read
		var last []byte
		for ; kv != nil; kv = it.Next() {
			val, _, err := kv.Value(nil)
			if err != nil {
				lost(kv.K.UserKey, kv.K.UserKey, err)
				continue
			}
			if err := w.Add(kv.K, val, false); err != nil {
				return err
			}
			last = append(last[:0], kv.K.UserKey...)
		}
		err := it.Error()
		if err == nil {
			return nil
		}
		if last != nil {
			i, _ := slices.BinarySearchFunc(ends, last, bytes.Compare)
			next = max(next, i+1)
		}
		var from []byte
		if next > 0 {
			from = ends[next-1]
		}
		if next >= len(ends)-1 {
			lost(from, nil, err)
			return nil
		}
		lost(from, ends[next], err)
		kv = it.SeekGE(append(slices.Clone(ends[next]), 0), 0)
		next++
	}
}

// blockEnds returns the keys in the index of a table. Each is at least the last key of its block, and below the first
// key of the next one.
func blockEnds(ctx context.Context, r *sstable.Reader) (ends [][]byte, err error) {
	l, err := r.Layout()
	if err != nil {
		return nil, err
	}
	for _, h := range l.Index {
		b, err := r.BlockReader().Read(ctx, block.NoReadEnv, nil, h, 0, func(*block.Metadata, []byte) error { return nil })
		if err != nil {
			return nil, err
		}
		var it colblk.IndexIter
		if err := it.Init(pebble.DefaultComparer, b.BlockData(), sstable.NoTransforms); err != nil {
			b.Release()
			return nil, err
		}
		for ok := it.First(); ok; ok = it.Next() {
			ends = append(ends, slices.Clone(it.Separator()))
		}
		b.Release()
	}
	return ends, nil
}

// describeRange describes a range of keys.
func (v *View) describeRange(from, to []byte) string {
	switch {
	case len(from) == 0 || len(to) == 0 || from[0] != to[0]:
	case from[0] == catalogdb.Prefix:
		return fmt.Sprintf("from %s to %s", catalogdb.Describe(from), catalogdb.Describe(to))
	case from[0] == 'r':
		return fmt.Sprintf("retained messages from topic %q to %q", from[1:], to[1:])
	case from[0] == ledgerPrefix:
		return "tracked messages and their outcomes"
	case len(from) < 9 || len(to) < 9:
	case from[0] == 'm':
		return fmt.Sprintf("messages %d to %d", sidOf(from), sidOf(to))
	default:
		return fmt.Sprintf("records of sessions %d to %d", sidOf(from), sidOf(to))
	}
	return fmt.Sprintf("records from key %x to %x", from, to)
}
