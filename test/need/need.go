// Package need decides what a test leaves out. By default, tests skip what the machine lacks, and try a sample of many
// similar cases. With the variable MYELINTEST_LONG they leave out nothing. `make test-long` sets it.
// Its name does not begin with MYELIN_, because the program would take it for a misspelled setting.
//
// If the variable MYELINTEST_LEFT_OUT names a file, each test that leaves something out adds a line to it: the import
// path of its package, and its name. The name * stands for all tests of the package. `make test-rest` runs those tests.
// So a test must ask this package, and not read the environment itself.
package need

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime/debug"
	"strings"
	"testing"
)

// All reports whether the tests must leave out nothing.
func All() bool { return allFor("*") }

// AllCases reports whether a test tries all of its cases. The race detector is too slow for that.
func AllCases() bool { return All() && !Race }

// Sample returns how many of n similar cases a test tries.
func Sample(n int) int {
	switch {
	case Race:
		return 1 + n/40
	case !All():
		return 1 + n/8
	}
	return n
}

// Long leaves a test to `make test-long`. It is for the long form of what a quicker test covers.
func Long(t testing.TB) {
	t.Helper()
	if !allFor(t.Name()) {
		t.Skip("make test-long runs this test")
	}
}

// Lack ends a test for which the machine lacks a program or a permission.
func Lack(t testing.TB, why ...any) {
	t.Helper()
	if allFor(t.Name()) {
		t.Fatal(why...)
	}
	t.Skip(why...)
}

// Program returns the path of an installed program.
func Program(t testing.TB, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		Lack(t, err)
	}
	return path
}

// NoRace skips a test under the race detector: one that counts allocations, or processes much data in one goroutine.
func NoRace(t testing.TB) {
	t.Helper()
	if Race {
		t.Skip("the race detector distorts this test, and has nothing to find in it")
	}
}

// allFor reports whether a test must leave out nothing. If it may, allFor records the name of its top-level test.
func allFor(test string) bool {
	if os.Getenv("MYELINTEST_LONG") != "" {
		return true
	}
	if file := os.Getenv("MYELINTEST_LEFT_OUT"); file != "" {
		topLevel, _, _ := strings.Cut(test, "/")
		if err := record(file, topLevel); err != nil {
			panic(err) // otherwise the rest of the test would never run
		}
	}
	return false
}

func record(file, test string) error {
	program, ok := debug.ReadBuildInfo()
	if !ok {
		return errors.New("the test program does not know its package")
	}
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(f, strings.TrimSuffix(program.Path, ".test"), test)
	return errors.Join(err, f.Close())
}
