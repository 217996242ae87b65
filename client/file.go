package client

import (
	"errors"
	"fmt"
	"slices"
	"sync"
)

// FileOptions configures a File.
type FileOptions struct {
	// NoSync makes Commit return before the records are on disk. They then survive a program crash but not a power
	// failure, after which OpenFile may report damage. Close still syncs the file.
	NoSync bool
}

// File is a Store that keeps a session in a directory. Each Commit appends to a log, which is rewritten when more than
// half of it is obsolete. Packets are not kept in memory.
type File struct {
	mu           sync.Mutex
	folder       folder
	sync         bool
	log          logFile
	key          logKey
	size         int64 // where the next group is written
	clean        bool  // the log ends with the mark of a clean shutdown
	state        index
	rewriteAfter int64  // do not rewrite the log before it has this size
	buf          []byte // the group being encoded
	cut          int64
	err          error // returned by all further calls
}

var _ Store = (*File)(nil)

// OpenFile opens the session in a directory and locks the directory. It creates the directory if necessary. An
// incomplete Commit at the end of the log, left by a crash, is removed; see Cut.
//
// The error wraps ErrFileInUse if another File has the directory open, a *FileFormatError if the log has an unknown
// format version, or a *FileDamageError if the log is damaged.
func OpenFile(dir string, o FileOptions) (*File, error) {
	d, err := openFolder(dir, !o.NoSync)
	if err != nil {
		return nil, fmt.Errorf("open session: %w", err)
	}
	f, err := openLog(d, o)
	if err != nil {
		_ = d.close()
		return nil, fmt.Errorf("open session: %w", err)
	}
	return f, nil
}

// openLog opens the log of a folder.
func openLog(d folder, o FileOptions) (*File, error) {
	f := &File{folder: d, sync: !o.NoSync}
	err := f.recover()
	if err == nil && !f.clean {
		// Data that was read may not be on disk yet, and after a failed sync a later one can succeed without
		// writing it. Only a new file is certain.
		err = f.rewrite()
	}
	if err != nil {
		if f.log != nil {
			_ = f.log.Close()
		}
		return nil, err
	}
	return f, nil
}

// Cut returns the number of bytes of an incomplete Commit that OpenFile removed.
func (f *File) Cut() int64 { return f.cut }

// Load implements Store.
func (f *File) Load() (State, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.err != nil {
		return State{}, f.err
	}
	s := State{
		ClientID: f.state.client,
		Next:     f.state.next,
		In:       slices.Clone(f.state.in),
		Out:      make([]Kept, 0, len(f.state.out)),
	}
	w := window{f: f.log}
	for _, e := range f.state.out {
		p, err := e.packet(&w)
		if err != nil {
			return State{}, fmt.Errorf("load session: %w", f.withFileName(err))
		}
		s.Out = append(s.Out, Kept{Seq: e.seq, ID: e.id, Released: e.released, At: e.at, Packet: slices.Clone(p)})
	}
	return s, nil
}

// Commit implements Store. Records of less than 16 MiB in total are stored atomically. After a file system error every
// further call returns that error until the directory is opened again. Invalid records are rejected, not stored.
func (f *File) Commit(records []Record) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.err != nil {
		return f.err
	}
	for i := range records {
		if err := records[i].check(); err != nil {
			return fmt.Errorf("commit: %w", err)
		}
	}
	f.err = f.makeRoom() // errors are permanent, because the content of the disk is then unknown
	for f.err == nil && len(records) > 0 {
		records = records[f.encode(records):]
		f.err = f.append()
	}
	return f.err
}

// encode encodes the leading records into f.buf as one group of the log, and returns how many it encoded: as many as
// fit, but at least one. It also applies these records to f.state before they are written, so f.state is invalid if the
// write fails.
func (f *File) encode(records []Record) (n int) {
	b := append(f.buf[:0], make([]byte, groupHeader)...)
	for n < len(records) && (n == 0 || len(b) < maxGroup) {
		r := &records[n]
		b = appendRecord(b, r)
		f.state.apply(r, f.size+int64(len(b)-len(r.Packet)))
		n++
	}
	f.buf = b
	return n
}

// append writes the group in buf to the end of the log.
func (f *File) append() error {
	f.key.seal(f.buf, f.size)
	f.clean = false
	if _, err := f.log.WriteAt(f.buf, f.size); err != nil {
		return fmt.Errorf("write session: %w", err)
	}
	f.size += int64(len(f.buf))
	if cap(f.buf) > keepBuffer {
		f.buf = nil
	}
	if !f.sync {
		return nil
	}
	if err := f.log.Sync(); err != nil {
		return fmt.Errorf("sync session: %w", err)
	}
	return nil
}

// withFileName adds the name of the log to errors about its content.
func (f *File) withFileName(err error) error {
	if d, ok := errors.AsType[*FileDamageError](err); ok {
		d.File = f.folder.path(logName)
	} else if v, ok := errors.AsType[*FileFormatError](err); ok {
		v.File = f.folder.path(logName)
	}
	return err
}

// Close implements Store. If it returns nil, all records are on disk, even with NoSync.
func (f *File) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.folder == nil {
		return nil
	}
	var err error
	if f.err == nil {
		if !f.clean {
			err = f.finish()
		}
		f.err = errFileClosed
	}
	if f.log != nil {
		err = errors.Join(err, f.log.Close())
	}
	err = errors.Join(err, f.folder.close())
	f.folder = nil
	f.log = nil
	f.buf = nil
	f.state = index{}
	return err
}

// finish syncs the log and marks a clean shutdown.
func (f *File) finish() error {
	if !f.sync {
		if err := errors.Join(f.log.Sync(), f.folder.sync()); err != nil {
			return fmt.Errorf("sync session: %w", err)
		}
		f.sync = true
	}
	f.encode(nil) // an empty group is the mark
	return f.append()
}
