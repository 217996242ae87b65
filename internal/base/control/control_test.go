package control

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// TestSocket checks the socket's mode, a stale socket of a killed broker, and a directory whose path is too long for a
// socket address.
func TestSocket(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("modes and links of files")
	}
	dir := filepath.Join(t.TempDir(), "data")
	if runtime.GOOS == "linux" {
		dir = filepath.Join(dir, strings.Repeat("long", 50))
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	at, done, err := shortPath(dir)
	if err != nil {
		t.Fatal(err)
	}
	left, err := net.Listen("unix", filepath.Join(at, SocketName))
	if err != nil {
		t.Fatal(err)
	}
	done()
	left.(*net.UnixListener).SetUnlinkOnClose(false)
	left.Close()
	if _, err := Dial(t.Context(), dir); !errors.Is(err, ErrNotRunning) {
		t.Errorf("with a socket that nobody listens on: %v", err)
	}
	reached := func(what string) {
		t.Helper()
		c, err := Dial(t.Context(), dir)
		if err != nil {
			t.Errorf("%s: %v", what, err)
			return
		}
		c.Close()
	}
	first, err := Listen(dir)
	if err != nil {
		t.Fatal(err)
	}
	if fi, err := os.Lstat(filepath.Join(dir, SocketName)); err != nil || fi.Mode() != fs.ModeSocket|0o600 {
		t.Errorf("%v %v", fi.Mode(), err)
	}
	reached("the first")
	// A socket that has taken its place stays.
	next, err := Listen(dir)
	if err != nil {
		t.Fatal(err)
	}
	first.Close()
	reached("the next")
	next.Close()
	if entries, _ := os.ReadDir(dir); len(entries) > 0 {
		t.Errorf("%v is left", entries)
	}
}

func TestNoSocket(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, SocketName), []byte("mine"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Listen(dir); err == nil {
		t.Error("a file is replaced")
	}
	for _, none := range []string{dir, filepath.Join(dir, "gone"), filepath.Join(dir, SocketName)} {
		if _, err := Dial(context.Background(), none); !errors.Is(err, ErrNotRunning) {
			t.Errorf("%s: %v", none, err)
		}
	}
}
