// Package need decides what a test leaves out. By default, tests skip what the machine lacks, and try a sample of many
// similar cases. With the variable MYELINTEST_LONG they leave out nothing. `make test-long` sets it.
// Its name does not begin with MYELIN_, because the program would take it for a misspelled setting.
package need

import (
	"os"
	"os/exec"
	"testing"
)

// All reports whether the tests must leave out nothing.
func All() bool { return os.Getenv("MYELINTEST_LONG") != "" }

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
	if !All() {
		t.Skip("make test-long runs this test")
	}
}

// Lack ends a test for which the machine lacks a program or a permission.
func Lack(t testing.TB, why ...any) {
	t.Helper()
	if All() {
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
