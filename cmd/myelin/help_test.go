package main

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/cli"
)

// TestExamples checks that a script runs each example in the help of these commands. The script may append flags such
// as -C 1, name another port, and set standard input.
func TestExamples(t *testing.T) {
	run := regexp.MustCompile(`(?m)^(?:! )?(?:exec|until|exits \d+) (myelin .*)$`)
	var lines []string
	files, err := filepath.Glob("testdata/script/*.txtar")
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range run.FindAllStringSubmatch(string(text), -1) {
			lines = append(lines, strings.ReplaceAll(m[1], "$TCP", "localhost"))
		}
	}
	for _, command := range []string{"sub", "rr"} {
		examples := examplesOf(t, command)
		if len(examples) < 3 {
			t.Errorf("%s has %d examples", command, len(examples))
		}
		for _, x := range examples {
			x, _, _ = strings.Cut(x, " < ")
			found := false
			for _, l := range lines {
				found = found || l == x || strings.HasPrefix(l, x+" ")
			}
			if !found {
				t.Errorf("no script runs `%s`", x)
			}
		}
	}
}

// examplesOf returns the examples in a command's help.
func examplesOf(t *testing.T, command string) []string {
	t.Helper()
	var out bytes.Buffer
	p := cli.Process{Args: []string{command, "--help"}, Stdout: &out, Stderr: &out, Parts: features()}
	if code := cli.Run(t.Context(), p); code != 0 {
		t.Fatalf("%s --help: got exit code %d, want 0", command, code)
	}
	_, rest, _ := strings.Cut(out.String(), "\nExamples:\n")
	text, _, _ := strings.Cut(rest, "\n\n")
	var all []string
	for line := range strings.Lines(text) {
		all = append(all, strings.TrimSpace(line))
	}
	return all
}

// TestGuides checks that a script runs each command that leads a new user to a device and to the page.
func TestGuides(t *testing.T) {
	script, errScript := os.ReadFile("testdata/script/first-device.txtar")
	for _, name := range []string{"README.md", "docs/start/first-device.md", "docs/tasks/page.md"} {
		guide, err := os.ReadFile("../../" + name)
		commands := regexp.MustCompile(`(?m)^(?:bin/)?myelin (.*?)(?: +# .*)?$`).FindAllSubmatch(guide, -1)
		if len(commands) == 0 {
			t.Fatal(name, " has no commands: ", err, errScript)
		}
		for _, c := range commands {
			if !regexp.MustCompile(`(?m)^(start|exec myelin) ` + regexp.QuoteMeta(string(c[1])) + `( |$)`).Match(script) {
				t.Errorf("%s: the script does not run `%s`", name, c[0])
			}
		}
	}
}
