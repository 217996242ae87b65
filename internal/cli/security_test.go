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

// TestSecurityDocument checks that the configuration in docs/security.md is valid, and that the tests it names exist.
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
