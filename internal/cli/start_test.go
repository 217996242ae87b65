package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// TestStartIsCheap checks that a command does not take long to begin. Help and completion build all commands.
func TestStartIsCheap(t *testing.T) {
	for args, limit := range map[string]float64{"help": 50_000, "pub": 3_000, "serve": 10_000, "ctl client list": 10_000} {
		p := Process{Parts: AllParts(), Args: strings.Fields(args), Env: []string{"MYELIN_HOST=x"}}
		if n := testing.AllocsPerRun(1, func() { rootCommand(p) }); n > limit {
			t.Errorf("%s: the commands take %.0f allocations, want at most %.0f", args, n, limit)
		}
	}
}

// TestNamedCommandIsWhole compares each command of the whole tree with the one that is built for its command line.
func TestNamedCommandIsWhole(t *testing.T) {
	for _, want := range documented(rootCommand(Process{Parts: AllParts()})) {
		args := strings.Fields(want.CommandPath())[1:]
		if len(args) > 2 {
			continue // the arguments decide nothing below the second level
		}
		root := rootCommand(Process{Parts: AllParts(), Args: args})
		if n := len(root.Commands()); n != 1 && args[0] != "docs" {
			t.Errorf("%v builds %d commands, want 1", args, n)
		}
		got, _, _ := root.Find(args)
		if a, b := usages(got), usages(want); !slices.Equal(a, b) {
			t.Errorf("%v: got %q, want %q", args, a, b)
		}
	}
}

// usages describes a command and those below it.
func usages(c *cobra.Command) (all []string) {
	for _, x := range append(documented(c), c) {
		all = append(all, x.CommandPath(), x.GroupID, x.Short, x.Long, x.Flags().FlagUsages())
	}
	return all
}
