//go:build unix

package cli

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
	"github.com/myelin-mqtt/myelin/test/need"
)

// nobody is a user without rights.
const nobody = 65534

// asNobody returns a function that runs a command of this program as another user: this test again, which runs the
// command.
func asNobody(t *testing.T) func(args ...string) (out string, err error) {
	t.Helper()
	// The test's own program may be in a folder that only root can enter.
	program := filepath.Join(open(t), "test")
	if out, err := exec.Command("install", "-m", "755", os.Args[0], program).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return func(args ...string) (string, error) {
		c := exec.Command(program, "-test.run=^TestAsNobody$", "-test.v")
		c.Dir = "/"
		c.Env = []string{"MYELIN_TEST_ARGS=" + strings.Join(args, "\n"), "GORACE=atexit_sleep_ms=0"}
		c.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
		out, err := c.CombinedOutput()
		return string(out), err
	}
}

// open returns a new folder that every user can enter.
func open(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("/tmp", "myelin-test-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	return dir
}

// TestAsNobody is the other process of asNobody.
func TestAsNobody(t *testing.T) {
	args := os.Getenv("MYELIN_TEST_ARGS")
	if args == "" {
		t.Skip("it is for another test")
	}
	if code := Run(context.Background(), Process{
		Parts: someParts(), Args: strings.Split(args, "\n"), Stdout: os.Stdout, Stderr: os.Stderr,
	}); code != 0 {
		t.Fatalf("exit code %d", code)
	}
}

// TestStoreReadOnlyDirectory: each command works for a user who may read the directory, and not write to it.
func TestStoreReadOnlyDirectory(t *testing.T) {
	if os.Geteuid() != 0 {
		need.Lack(t, "only root can become another user")
	}
	run := asNobody(t)
	for _, locked := range []bool{true, false} {
		dir := filepath.Join(open(t), "data")
		to := filepath.Join(open(t), "copy")
		if _, err := disk.Restore(t.Context(), dir, strings.NewReader(smallDump)); err != nil {
			t.Fatal(err)
		}
		if !locked {
			if err := os.Remove(filepath.Join(dir, "LOCK")); err != nil {
				t.Fatal(err)
			}
		}
		if err := os.Chmod(dir, 0o555); err != nil {
			t.Fatal(err)
		}
		if err := os.Chown(filepath.Dir(to), nobody, nobody); err != nil {
			t.Fatal(err)
		}
		for _, args := range [][]string{{"check", dir}, {"dump", dir}, {"queues", dir}, {"backup", to, "--data", dir}, {"check", to}} {
			if out, err := run(append([]string{"store"}, args...)...); err != nil {
				t.Errorf("%v: %v\n%s", args, err, out)
			}
		}
	}
}

// TestStoreAsRoot checks that files which root creates in a service's directory belong to the service.
func TestStoreAsRoot(t *testing.T) {
	if os.Geteuid() != 0 {
		need.Lack(t, "only root can write to the directory of another user")
	}
	at := open(t)
	dump := filepath.Join(at, "dump")
	if err := os.WriteFile(dump, []byte(smallDump), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chown(at, nobody, nobody); err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(at, "data")
	copied := filepath.Join(at, "backups", "monday")
	for _, args := range [][]string{
		{"restore", dump, "--data", dir}, {"check", dir}, {"dump", dir}, {"queues", dir},
		{"backup", copied, "--data", dir}, {"check", copied},
	} {
		var errs bytes.Buffer
		if code := Run(t.Context(), Process{
			Parts: someParts(), Args: append([]string{"store"}, args...), Stdout: &errs, Stderr: &errs,
		}); code != 0 {
			t.Fatalf("%v: %s", args, errs.String())
		}
	}
	for _, root := range []string{dir, filepath.Dir(copied)} {
		err := filepath.Walk(root, func(file string, fi os.FileInfo, err error) error {
			if err == nil && fi.Sys().(*syscall.Stat_t).Uid != nobody {
				t.Errorf("%s belongs to root", file)
			}
			return err
		})
		if err != nil {
			t.Error(err)
		}
	}
}
