// Package program builds Myelin for the tests that start it.
package program

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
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
	path, err := build()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// build writes the program below bin, where the tests of other packages and the next run find it up to date.
var build = sync.OnceValues(func() (string, error) {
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
	path := filepath.Join(folder, "..", "..", "bin", "tested", "myelin") // main is listed last
	if runtime.GOOS == "windows" {
		path += ".exe"
	}
	unlock, err := lockedfile.MutexAt(filepath.Join(os.TempDir(), fmt.Sprintf("myelin-tested-%d.lock", os.Getuid()))).Lock()
	if err != nil {
		return "", err
	}
	defer unlock()
	_, err = Go("build", "-ldflags", "-s -w", "-o", path, main)
	return path, err
})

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
