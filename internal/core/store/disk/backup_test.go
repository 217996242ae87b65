package disk

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// staleLogFS returns zeros for a part of a log, as if the reader of a reused log had been ahead of the writer.
type staleLogFS struct {
	FS
	staleReads *atomic.Int32 // how many more copies of a log are stale
}

type staleLog struct {
	vfs.File
	begun bool
}

func (s staleLogFS) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	f, err := s.FS.Open(name, options...)
	if err != nil || !strings.HasSuffix(name, ".log") || s.staleReads.Load() == 0 {
		return f, err
	}
	s.staleReads.Add(-1)
	return &staleLog{File: f}, nil
}

func (f *staleLog) Read(b []byte) (int, error) {
	n, err := f.File.Read(b)
	if !f.begun {
		clear(b[n/2 : n])
	}
	f.begun = true
	return n, err
}

func TestBackupRepeatsACopyThatTheWriterHasOvertaken(t *testing.T) {
	fs := staleLogFS{vfs.Default, new(atomic.Int32)}
	e, err := Open(Options{Dir: t.TempDir(), FS: fs, ReserveBytes: -1})
	if err != nil {
		t.Fatal(err)
	}
	defer shut(e)
	const messages = 20
	for i := range messages {
		if err := e.push(t, message(t, fmt.Sprint(i), strings.Repeat("x", 4000), 1, true)); err != nil {
			t.Fatal(err)
		}
	}
	dir := filepath.Join(t.TempDir(), "backup")
	fs.staleReads.Store(1000)
	if err := e.Backup(t.Context(), dir); !errors.As(err, new(*DamageError)) {
		t.Fatalf("every copy is damaged: got %v, want a DamageError", err)
	}
	fs.staleReads.Store(1)
	if err := e.Backup(t.Context(), dir); err != nil {
		t.Fatalf("the first copy is damaged: got %v, want a backup", err)
	}
	copied, err := Open(Options{Dir: dir, ReserveBytes: -1})
	if err != nil {
		t.Fatal(err)
	}
	defer shut(copied)
	if got := copied.Stats().Retained; got != messages {
		t.Errorf("the backup has %d retained messages, want %d", got, messages)
	}
}
