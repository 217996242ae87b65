// Package program builds Myelin for the tests that start it.
package program

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/rogpeppe/go-internal/lockedfile"

	"github.com/myelin-mqtt/myelin/test/need"
)

const main = "github.com/myelin-mqtt/myelin/cmd/myelin"

// Path returns the path of the program, and builds it if need be.
func Path(t testing.TB) string {
	t.Helper()
	path, err := buildOnce()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// Variant builds the program under another name with further flags of `go build`, and returns its path.
func Variant(t testing.TB, name string, flags ...string) string {
	t.Helper()
	path, err := build(name, flags...)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

var buildOnce = sync.OnceValues(func() (string, error) { return build("myelin") })

// build writes the program below bin, where the tests of other packages and the next run find it up to date.
func build(name string, flags ...string) (string, error) {
	folders, err := Go("list", "-deps", "-f", "{{if and .Module .Module.Main}}{{.Dir}}{{end}}", main)
	if err != nil {
		return "", err
	}
	var folder string
	for line := range strings.Lines(folders) {
		folder = strings.TrimSpace(line)
		// The go command notes what a test reads, and keeps its result only while that stays the same.
		if _, err := os.ReadDir(folder); err != nil {
			return "", err
		}
	}
	path := filepath.Join(folder, "..", "..", "bin", "tested", name) // main is listed last
	if runtime.GOOS == "windows" {
		path += ".exe"
	}
	unlock, err := lockedfile.MutexAt(filepath.Join(os.TempDir(), fmt.Sprintf("%s-tested-%d.lock", name, os.Getuid()))).Lock()
	if err != nil {
		return "", err
	}
	defer unlock()
	_, err = Go(slices.Concat([]string{"build", "-ldflags", "-s -w", "-o", path}, flags, []string{main})...)
	return path, err
}

// Go runs the go command, and returns its output. It has the environment of the tests, and so finds their packages
// compiled.
func Go(args ...string) (string, error) {
	cmd := exec.Command("go", args...)
	if need.Race { // only the race detector needs C code
		cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	}
	var problems strings.Builder
	cmd.Stderr = &problems
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("go %s: %w\n%s", strings.Join(args, " "), err, problems.String())
	}
	return string(out), nil
}
