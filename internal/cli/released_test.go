package cli

import (
	"os"
	"strings"
	"testing"
)

// TestReleased checks that each command and flag of the releases is there, hidden ones included.
func TestReleased(t *testing.T) {
	list, err := os.ReadFile("../../test/released/testdata/commands.txt")
	if err != nil {
		t.Fatal(err)
	}
	root := rootCommand(Process{Parts: AllParts()})
	for line := range strings.Lines(string(list)) {
		path, flags, _ := strings.Cut(strings.TrimSpace(line), ":")
		c, rest, err := root.Find(strings.Fields(path)[1:])
		if err != nil || len(rest) > 0 {
			t.Errorf("%s: the command is gone", path)
			continue
		}
		for _, f := range strings.Fields(flags) {
			long, short, _ := strings.Cut(f, "/-")
			x := c.Flag(strings.TrimPrefix(long, "--"))
			if x == nil || (short != "" && x.Shorthand != short) {
				t.Errorf("%s: the flag %s is gone", path, f)
			}
		}
	}
}
