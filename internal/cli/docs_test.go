package cli

import (
	"testing"
)

func TestRoff(t *testing.T) {
	for in, want := range map[string]string{
		"a-b\\c": `a\-b\ec`, ".x\n'y\nz": "\\&.x\n\\&'y\nz",
	} {
		if got := roff(in); got != want {
			t.Errorf("%q: %q, want %q", in, got, want)
		}
	}
}
