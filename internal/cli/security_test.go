package cli

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestRulesToPaste checks that the rules in docs/tasks/authorization.md let their operator use
// everything, also without TLS.
func TestRulesToPaste(t *testing.T) {
	text, err := os.ReadFile("../../docs/tasks/authorization.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rules, _ := strings.Cut(string(text), "ready to paste:\n\n```yaml\n")
	rules, _, _ = strings.Cut(rules, "```")
	file := filepath.Join(t.TempDir(), "rules.yaml")
	if err := os.WriteFile(file, []byte(rules), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, request := range []string{"subscribe #", "subscribe $SYS/#", "publish sensors/thermometer/config"} {
		var out bytes.Buffer
		args := append([]string{"acl", "explain", "--policy", file, "-u", "ada", "-i", "c1"}, strings.Fields(request)...)
		code := Run(t.Context(), Process{Parts: someParts(), Args: args, Stdout: &out, Stderr: &out})
		if code != 0 || !strings.Contains(out.String(), ": allowed") {
			t.Errorf("%s: got exit code %d and %q, want it allowed", request, code, &out)
		}
	}
}

// TestListedTestsExist checks the names of tests in test/README.md.
func TestListedTestsExist(t *testing.T) {
	text, err := os.ReadFile("../../test/README.md")
	if err != nil {
		t.Fatal(err)
	}
	there := map[string]bool{}
	name := regexp.MustCompile(`(?m)^func ((?:Test|Fuzz)\w+)\(`)
	err = filepath.WalkDir("../..", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, "_test.go") {
			return err
		}
		b, err := os.ReadFile(path)
		for _, m := range name.FindAllSubmatch(b, -1) {
			there[string(m[1])] = true
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, named := range regexp.MustCompile("`((?:Test|Fuzz)\\w+)`").FindAllStringSubmatch(string(text), -1) {
		if !there[named[1]] {
			t.Errorf("there is no %s", named[1])
		}
	}
}
