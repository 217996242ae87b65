package cli

import (
	"cmp"
	"os"
	"strings"
	"testing"
)

func TestCtlExamplesAreValid(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("ntfy-url", []byte("https://ntfy.example/a"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, example := range ctlExamples {
		for line := range strings.Lines(example) {
			line, _, _ = strings.Cut(strings.ReplaceAll(line, "'", ""), ">")
			args := strings.Fields(line)[1:]
			c, rest, err := rootCommand(Process{Parts: AllParts(), Args: args}).Find(args)
			err = cmp.Or(err, c.ParseFlags(rest), c.ValidateArgs(c.Flags().Args()))
			if err != nil || c.Example != example {
				t.Errorf("%s: got %s and %v, want the command with this example", line, c.CommandPath(), err)
			}
		}
	}
}
