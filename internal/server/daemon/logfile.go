package daemon

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
)

// logFile writes the log to a file. It is safe for concurrent use.
type logFile struct {
	name   string
	to     atomic.Pointer[os.File] // no lock, because a write may stall
	stderr io.Writer               // gets a warning if the file cannot be written
	warned atomic.Bool             // stderr has got that warning since the file was last opened
}

// openLog opens the log file, and creates it and its folder if needed. Without a name the log goes to stderr.
func openLog(name string, stderr io.Writer) (w io.Writer, file *logFile, err error) {
	if name == "" {
		return stderr, nil, nil
	}
	if err := os.MkdirAll(filepath.Dir(name), 0o750); err != nil {
		return nil, nil, logFault(name, err)
	}
	file = &logFile{name: name, stderr: stderr}
	if err := file.reopen(); err != nil {
		return nil, nil, err
	}
	return file, file, nil
}

// reopen opens the file by name again, after a program such as logrotate has moved it. After an error the old file
// stays in use.
func (l *logFile) reopen() error {
	if l == nil {
		return nil
	}
	flags := os.O_WRONLY | os.O_CREATE | os.O_APPEND
	if l.to.Load() != nil {
		flags |= syscall.O_NONBLOCK // a reload does not wait for the reader of a named pipe
	}
	f, err := os.OpenFile(l.name, flags, 0o640)
	if err != nil {
		return logFault(l.name, err)
	}
	l.warned.Store(false)
	if old := l.to.Swap(f); old != nil {
		return old.Close()
	}
	return nil
}

// Write implements io.Writer.
func (l *logFile) Write(b []byte) (int, error) {
	for {
		f := l.to.Load()
		n, err := f.Write(b)
		if err == nil {
			return n, nil
		}
		if f == l.to.Load() { // otherwise reopen has closed f
			l.warnOnce(err)
			return n, err
		}
	}
}

// warnOnce reports a failed write on standard error, because the log cannot report it.
func (l *logFile) warnOnce(err error) {
	if errors.Is(err, fs.ErrClosed) { // the program ends
		return
	}
	if l.warned.CompareAndSwap(false, true) {
		fmt.Fprintf(l.stderr, "myelin: warning: log lines are being lost: %v\n"+
			"myelin: hint: check the disk of that file, or remove `log.file`\n", err)
	}
}

// close closes the file. Nothing may be logged after it.
func (l *logFile) close() {
	if l != nil {
		_ = l.to.Load().Close()
	}
}

// checkLog returns an error if the log file exists and cannot be written.
func checkLog(name string) error {
	if name == "" {
		return nil
	}
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_APPEND, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return logFault(name, err)
	}
	return f.Close()
}

func logFault(name string, err error) error {
	hint := cmp.Or(readable.WriteHint(filepath.Dir(name), err), "give this user write access to its directory")
	return fault.WithHint(fmt.Errorf("open the log: %w", err), hint+"; or remove `log.file`: the log then goes to standard error")
}
