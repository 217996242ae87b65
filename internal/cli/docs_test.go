package cli

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

// TestManPages checks that each command has a page with all its flags, and that no text is mistaken for a roff request.
func TestManPages(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "man1")
	var out bytes.Buffer
	if code := Run(context.Background(), Process{
		Parts: AllParts(), Args: []string{"docs", "man", dir}, Stdout: &out, Stderr: &out,
	}); code != 0 {
		t.Fatalf("exit code %d: %s", code, out.String())
	}
	request := regexp.MustCompile(`(?m)^[.'](.*)$`)
	known := regexp.MustCompile(`^(TH [A-Z-]+ 1 "" "myelin" "Myelin"|SH [A-Z0-9 ,:\\-]+|TP|PP|nf|fi|B .*|BR \S+ \(1\))$`)
	root := rootCommand(Process{Parts: AllParts()})
	for _, name := range []string{"myelin", "myelin-ctl", "myelin-monitor", "myelin-monitor-export"} {
		if _, err := os.Stat(filepath.Join(dir, name+".1")); err != nil {
			t.Error(err)
		}
	}
	for _, c := range documented(root) {
		text, err := os.ReadFile(filepath.Join(dir, page(c)+".1"))
		if err != nil {
			t.Error(err)
			continue
		}
		for _, m := range request.FindAllStringSubmatch(string(text), -1) {
			if !known.MatchString(m[1]) {
				t.Errorf("%s: got roff request %q, want a match of %v", page(c), m[0], known)
			}
		}
		c.Flags().VisitAll(func(f *pflag.Flag) {
			if name := `\-\-` + roff(f.Name) + `\fR`; !f.Hidden && !strings.Contains(string(text), name) {
				t.Errorf("%s does not tell of %s", page(c), f.Name)
			}
		})
	}
	if _, err := os.Stat(filepath.Join(dir, "myelin.1")); err != nil {
		t.Error(err)
	}
	if code := Run(context.Background(), Process{
		Parts: AllParts(),
		Args:  []string{"docs", "man", filepath.Join(dir, "myelin.1")}, Stdout: &out, Stderr: &out,
	}); code != exitFailure {
		t.Errorf("a file as the folder: exit code %d", code)
	}
}

func TestRoff(t *testing.T) {
	for in, want := range map[string]string{
		"a-b\\c": `a\-b\ec`, ".x\n'y\nz": "\\&.x\n\\&'y\nz",
	} {
		if got := roff(in); got != want {
			t.Errorf("%q: %q, want %q", in, got, want)
		}
	}
}
