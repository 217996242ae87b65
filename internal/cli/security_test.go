package cli

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/test/pki"
)

// TestSecurityDocument checks that the configuration in docs/security.md is valid.
func TestSecurityDocument(t *testing.T) {
	text, err := os.ReadFile("../../docs/security.md")
	if err != nil {
		t.Fatal(err)
	}
	_, conf, _ := strings.Cut(string(text), "```yaml\n")
	conf, _, ok := strings.Cut(conf, "```")
	if !ok {
		t.Fatal("there is no configuration in it")
	}
	dir := t.TempDir()
	leaf := pki.New(dir, "ca").Server("server")
	for name, text := range map[string]string{
		"myelin.yaml": conf, "rules.yaml": "rules:\n  - {allow: both, topics: 'users/%u/#'}\n",
		"users": "ada:$2a$04$abcdefghijklmnopqrstuu5s8xA8LnE6oNhFFkVfWwJ7ZQe9dPEyW\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if leaf.Cert != filepath.Join(dir, "server.crt") {
		t.Fatal(leaf.Cert)
	}
	var out bytes.Buffer
	if code := Run(t.Context(), Process{
		Args: []string{"config", "check", "--config", filepath.Join(dir, "myelin.yaml")}, Stdout: &out, Stderr: &out,
	}); code != 0 {
		t.Errorf("%d: %s", code, &out)
	}
}

// TestRulesToPaste checks that the rules in docs/authorization.md let their operator use
// everything, also without TLS.
func TestRulesToPaste(t *testing.T) {
	text, err := os.ReadFile("../../docs/authorization.md")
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
		code := Run(t.Context(), Process{Args: args, Stdout: &out, Stderr: &out})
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
