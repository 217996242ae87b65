package client

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// ErrFileInUse is returned when another File, in this or another process, has the directory open.
var ErrFileInUse = errors.New("in use by another program")

var errFileClosed = errors.New("the session file is closed")

// FileDamageError reports a stored session whose content is damaged.
type FileDamageError struct {
	File   string
	Offset int64 // in bytes
	Reason string
}

func (e *FileDamageError) Error() string {
	return fmt.Sprintf("%s is damaged at byte %d: %s", e.File, e.Offset, e.Reason)
}

// Hint suggests a fix.
func (e *FileDamageError) Hint() string {
	return "restore the folder from a backup, or use another folder and lose the messages that were not acknowledged"
}

// FileFormatError reports a stored session with an unknown format version.
type FileFormatError struct {
	File    string
	Version uint32
}

func (e *FileFormatError) Error() string {
	return fmt.Sprintf("%s has format version %d, but this program supports only version %d", e.File, e.Version, logVersion)
}

// Hint suggests a fix.
func (e *FileFormatError) Hint() string {
	return "the file was written by another version of the program: run that version, or use another folder"
}

// The files in a folder.
const (
	logName      = "session"
	newLogName   = "session.new" // renamed to logName when complete
	lockName     = "lock"
	receivedName = "received" // see ReplayMemory
)

// folder is the part of the file system that File uses. Tests replace it to simulate failures.
type folder interface {
	path(name string) string // for error messages
	// open opens a file for reading and writing. With create it creates the file or truncates an existing one.
	open(name string, create bool) (logFile, error)
	// rename replaces to with from.
	rename(from, to string) error
	remove(name string) error
	// sync makes previous calls of open, rename and remove durable.
	sync() error
	// close unlocks the folder.
	close() error
}

// logFile is a file in a folder.
type logFile interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	Size() (int64, error)
	// Sync makes previous writes durable.
	Sync() error
}

// osFolder is a folder in the operating system's file system.
type osFolder struct {
	dir  string
	lock io.Closer
}

// openFolder creates the folder if necessary and locks it.
func openFolder(dir string, sync bool) (*osFolder, error) {
	var made []string // parents of newly created folders
	for d := filepath.Clean(dir); filepath.Dir(d) != d; d = filepath.Dir(d) {
		if _, err := os.Stat(d); !errors.Is(err, fs.ErrNotExist) {
			break
		}
		made = append(made, filepath.Dir(d))
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	if sync {
		for _, d := range made {
			if err := syncFolder(d); err != nil {
				return nil, err
			}
		}
	}
	lock, err := lockFile(filepath.Join(dir, lockName))
	if errors.Is(err, ErrFileInUse) {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	if err != nil {
		return nil, err
	}
	return &osFolder{dir: dir, lock: lock}, nil
}

func (o *osFolder) path(name string) string { return filepath.Join(o.dir, name) }

func (o *osFolder) open(name string, create bool) (logFile, error) {
	flag := os.O_RDWR
	if create {
		flag |= os.O_CREATE | os.O_TRUNC
	}
	f, err := os.OpenFile(o.path(name), flag, 0o600)
	if err != nil {
		return nil, err
	}
	return osFile{f}, nil
}

func (o *osFolder) rename(from, to string) error {
	return os.Rename(o.path(from), o.path(to))
}

func (o *osFolder) remove(name string) error { return os.Remove(o.path(name)) }

func (o *osFolder) sync() error { return syncFolder(o.dir) }

func (o *osFolder) close() error { return o.lock.Close() }

// osFile adds Size to os.File.
type osFile struct{ *os.File }

func (f osFile) Size() (int64, error) {
	i, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return i.Size(), nil
}
