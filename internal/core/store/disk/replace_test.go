package disk

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Root locks the directories of other users, and locking truncates the file.
func TestLockFollowsNoLink(t *testing.T) {
	dir, target := t.TempDir(), filepath.Join(t.TempDir(), "target")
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
	// No check before the lock sees a hard link, or a link that arrives later.
	if err := errors.Join(os.Remove(filepath.Join(dir, lockName)), os.Link(target, filepath.Join(dir, lockName))); err != nil {
		t.Fatal(err)
	}
	if l, err = lockView(dir, Foreign()); err != nil {
		t.Fatal(err)
	}
	_ = l.Close()
	if _, err := Replace(t.Context(), dir, t.TempDir()); err != nil {
		t.Fatal(err)
	}
	if text, _ := os.ReadFile(target); string(text) != "kept" {
		t.Errorf("the target has %q, want kept", text)
	}
}

func TestReplaceCopiesFoldersButNoLinks(t *testing.T) {
	dir, from := t.TempDir(), t.TempDir()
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
