package disk

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/test/storetest"
)

// Root locks the directories of other users, who can replace the lock file by a link.
func TestLockFollowsNoLink(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("it has no root")
	}
	dir := t.TempDir()
	target := filepath.Join(t.TempDir(), "target")
	if err := os.Symlink(target, filepath.Join(dir, lockName)); err != nil {
		t.Skip("no links:", err)
	}
	if err := os.WriteFile(target, []byte("kept"), 0o600); err != nil {
		t.Fatal(err)
	}
	l, err := LockForReading(dir)
	if err == nil {
		_ = l.Close()
	}
	_, replacing := Replace(t.Context(), dir, t.TempDir())
	for _, err := range []error{err, replacing} {
		if err == nil || !strings.Contains(err.Error(), "is a link") {
			t.Errorf("got %v, want a refusal of the link", err)
		}
	}
	// No check before the lock sees a link that arrives later, or a hard link.
	if l, err := SystemFS().Lock(filepath.Join(dir, lockName)); err == nil {
		_ = l.Close()
		t.Error("the lock has followed the link")
	}
	if f, err := SystemFS().OpenReadWrite(filepath.Join(dir, lockName), ""); err == nil {
		_ = f.Close()
		t.Error("the target of the link can be written")
	}
	if err := errors.Join(os.Remove(filepath.Join(dir, lockName)), os.Link(target, filepath.Join(dir, lockName))); err != nil {
		t.Fatal(err)
	}
	kept := func(by string, err error) {
		t.Helper()
		if text, _ := os.ReadFile(target); err != nil || string(text) != "kept" {
			t.Fatalf("%s: got %v, and the target has %q, want kept", by, err, text)
		}
	}
	for _, lock := range []func(string) (io.Closer, error){Lock, LockForReading} {
		l, err = lock(dir)
		kept("a lock", err)
		_ = l.Close()
	}
	shut(open(t, Options{Dir: dir}, storetest.Limits{}))
	kept("Open", nil)
	v, err := OpenView(dir, nil)
	kept("OpenView", err)
	_ = v.Close()
	_, err = Check(t.Context(), dir, nil, func(Fault) {})
	kept("Check", err)
	_, err = Replace(t.Context(), dir, t.TempDir())
	kept("Replace", err)
}

func TestReplaceCopiesFoldersButNoLinks(t *testing.T) {
	dir := t.TempDir()
	from := t.TempDir()
	inner := filepath.Join(from, "a")
	if err := errors.Join(os.Mkdir(inner, 0o700), os.WriteFile(filepath.Join(inner, "b"), []byte("b"), 0o600)); err != nil {
		t.Fatal(err)
	}
	_, err := Replace(t.Context(), dir, from)
	if text, _ := os.ReadFile(filepath.Join(dir, "a", "b")); err != nil || string(text) != "b" {
		t.Errorf("got %q and %v, want b", text, err)
	}
	if err := os.Symlink(t.TempDir(), filepath.Join(inner, "out")); err != nil {
		t.Skip("no links:", err)
	}
	if _, err := Replace(t.Context(), dir, from); err == nil || !strings.Contains(err.Error(), "is a link") {
		t.Errorf("got %v, want a refusal of the link", err)
	}
}
