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

// build writes the program below bin, where the next run finds it up to date. Each package has a copy of its own,
// because their tests run side by side.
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
	tested, err := os.Getwd()
	if err != nil {
		return "", err
	}
	path := filepath.Join(folder, "..", "..", "bin", "tested", filepath.Base(tested), "myelin") // main is listed last
	if runtime.GOOS == "windows" {
		path += ".exe"
	}
	_, err = Go("build", "-trimpath", "-ldflags", "-s -w", "-o", path, main)
	return path, err
})

// Go runs the go command without C code, and returns its output. With -trimpath it shares the cache of `make build`.
func Go(args ...string) (string, error) {
	cmd := exec.Command("go", args...)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	var problems strings.Builder
	cmd.Stderr = &problems
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("go %s: %w\n%s", strings.Join(args, " "), err, problems.String())
	}
	return string(out), nil
}
