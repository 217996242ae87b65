package disk

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/myelin-mqtt/myelin/test/storetest"
)

// readOnly is a file system that rejects all changes.
type readOnly struct{ vfs.FS }

func (r readOnly) Lock(name string) (io.Closer, error) {
	return nil, &fs.PathError{Op: "open", Path: name, Err: syscall.EROFS}
}

func refuseWrites(in vfs.FS) vfs.FS {
	return readOnly{errorfs.Wrap(in, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind.ReadOrWrite() == errorfs.OpIsRead || op.Kind == errorfs.OpFileClose {
			return nil
		}
		return &fs.PathError{Op: "write", Path: op.Path, Err: syscall.EROFS}
	}))}
}

// TestReadOnlyFileSystem checks and dumps a store on a read-only file system, with and without a lock file.
func TestReadOnlyFileSystem(t *testing.T) {
	dir := t.TempDir()
	e := open(t, Options{Dir: dir}, storetest.Limits{})
	populate(t, e)
	shut(e)
	for _, locked := range []bool{true, false} {
		if !locked {
			if err := os.Remove(filepath.Join(dir, lockName)); err != nil {
				t.Fatal(err)
			}
		}
		in := refuseWrites(vfs.Default)
		if sum := expectNoFaults(t, dir, in); sum.Sessions != 2 {
			t.Errorf("got %+v, want 2 sessions", sum)
		}
		v, err := OpenView(dir, in)
		if err != nil {
			t.Fatal(err)
		}
		lines := 0
		err = v.Dump(context.Background(), Parts{Sessions: true, Queues: true, Retained: true}, func(any) error { lines++; return nil })
		if err := errors.Join(err, v.Close()); err != nil || lines != 2+598+1 {
			t.Errorf("%d lines: %v", lines, err)
		}
	}
	if _, err := os.Stat(filepath.Join(dir, lockName)); err == nil {
		t.Error("a lock file was made")
	}
}

// TestDatabaseFormat fixes the format of Pebble's files. Read databaseFormat before you change it.
func TestDatabaseFormat(t *testing.T) {
	dir := t.TempDir()
	shut(open(t, Options{Dir: dir}, storetest.Limits{}))
	names, err := filepath.Glob(filepath.Join(dir, "marker.format-version.*"))
	if err != nil || len(names) != 1 || !strings.HasSuffix(names[0], ".024") {
		t.Errorf("the database has format version %v, and the release before it can read up to 024: %v", names, err)
	}
}

// TestNewerDatabase checks that files of a newer or older Pebble are not reported as damaged.
func TestNewerDatabase(t *testing.T) {
	for version, want := range map[string]string{"999": "a newer version of myelin wrote it",
		"001": "an older version of myelin wrote it"} {
		dir := t.TempDir()
		shut(open(t, Options{Dir: dir}, storetest.Limits{}))
		names, _ := filepath.Glob(filepath.Join(dir, "marker.format-version.*"))
		if len(names) != 1 {
			t.Fatalf("got the format markers %q, want exactly one", names)
		}
		if err := os.Rename(names[0], strings.TrimSuffix(names[0], "024")+version); err != nil {
			t.Fatal(err)
		}
		_, opened := Open(Options{Dir: dir})
		_, viewed := OpenView(dir, nil)
		_, checked := Check(context.Background(), dir, nil, func(f Fault) { t.Errorf("got the fault %+v, want none", f) })
		for _, err := range []error{opened, viewed, checked} {
			var f *FormatError
			if !errors.As(err, &f) || !strings.Contains(err.Error(), want) || !strings.Contains(want, strings.Fields(f.Hint())[1]) {
				t.Errorf("%v", err)
			}
		}
	}
	if databaseFormat > pebble.FormatNewest {
		t.Error("this Pebble cannot write the format")
	}
}
