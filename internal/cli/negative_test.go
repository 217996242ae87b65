package cli

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestANegativeNumberIsAnArgument(t *testing.T) {
	c := &cobra.Command{Use: "test"}
	c.Flags().Bool("json", false, "")
	c.Flags().Int("limit", 0, "")
	for line, want := range map[string]string{
		"t -5.2": "t -- -5.2", "t --json -5 x --limit 1": "t --json --limit 1 -- -5 x", "t --limit -1": "t --limit -1", "-- -5": "-- -5",
	} {
		if got := strings.Join(protectNegativeNumbers(c, strings.Fields(line)), " "); got != want {
			t.Errorf("%s: got %s, want %s", line, got, want)
		}
	}
}
