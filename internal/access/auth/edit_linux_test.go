package auth

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/myelin-mqtt/myelin/test/need"
)

// TestEditMountedAlone edits a file that is mounted as in a container, in a writable and in a read-only folder.
func TestEditMountedAlone(t *testing.T) {
	outside := filepath.Join(t.TempDir(), "users")
	dir := t.TempDir()
	inside := filepath.Join(dir, "users")
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(errors.Join(os.WriteFile(outside, []byte("# users\n"), 0o600), os.WriteFile(inside, nil, 0o600)))
	runtime.LockOSThread() // the thread, which gets its own mounts, ends with the test
	if err := syscall.Unshare(syscall.CLONE_NEWNS); err != nil {
		need.Lack(t, "this user may not mount:", err)
	}
	if err := syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""); err != nil {
		need.Lack(t, "this user may not mount:", err)
	}
	must(syscall.Mount(dir, dir, "", syscall.MS_BIND, ""))
	defer func() { must(syscall.Unmount(dir, syscall.MNT_DETACH)) }()
	must(syscall.Mount(outside, inside, "", syscall.MS_BIND, ""))
	_, err := Edit(outside, []Change{{User: "ada", Password: []byte("secret"), Hash: SHA512}})
	beside, _ := os.ReadDir(filepath.Dir(outside))
	if text, _ := os.ReadFile(inside); err != nil || len(beside) != 1 || !strings.Contains(string(text), "\nada:") {
		t.Errorf("after an edit outside: %q, %v, with the files %v", text, err, beside)
	}
	for _, folder := range []uintptr{0, syscall.MS_RDONLY} {
		must(syscall.Mount("", dir, "", syscall.MS_REMOUNT|syscall.MS_BIND|folder, ""))
		_, err := Edit(inside, []Change{{User: "ada", Password: []byte("secret"), Hash: SHA512}})
		text, _ := os.ReadFile(outside)
		if err != nil || !strings.HasPrefix(string(text), "# users\n") || !strings.Contains(string(text), "\nada:$6$") {
			t.Errorf("after adding a user: %q, %v", text, err)
		}
		_, err = Edit(inside, []Change{{User: "ada", Delete: true}})
		text, _ = os.ReadFile(outside)
		if err != nil || !strings.HasPrefix(string(text), "# users\n# deleted ada:") || strings.Contains(string(text), "$") {
			t.Errorf("after deleting the user: %q, %v", text, err)
		}
	}
}
