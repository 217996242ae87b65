package architecture

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/test/need"
)

func TestMakeSelectsAToolchainOnlyIfGoIsTooNew(t *testing.T) {
	need.Program(t, "make")
	for version, wantOther := range map[string]bool{
		"go1.26.0": false, "go1.27.30": false, "go1.28rc1": true, "go1.28.0": true, "devel go1.30-0a1b2c": true,
	} {
		fakeGo := filepath.Join(t.TempDir(), "go")
		if err := os.WriteFile(fakeGo, []byte("echo "+version), 0o600); err != nil {
			t.Fatal(err)
		}
		command := exec.CommandContext(t.Context(), "make", "-s", "-f", "../../Makefile", "-f", "-", "GO=sh "+fakeGo, "toolchain")
		command.Stdin = strings.NewReader("toolchain:\n\techo $$GOTOOLCHAIN\n")
		command.Env = []string{"PATH=" + os.Getenv("PATH"), "GOTOOLCHAIN=auto"}
		out, err := command.Output()
		if gotOther := strings.HasPrefix(string(out), "go1."); err != nil || gotOther != wantOther {
			t.Errorf("%s: got the toolchain %q and the error %v; want another toolchain: %t", version, out, err, wantOther)
		}
	}
}

// TestMakeHelp checks that `make help` fits a terminal, and lists the targets that CONTRIBUTING.md recommends.
func TestMakeHelp(t *testing.T) {
	need.Program(t, "make")
	// Go's test cache does not see the files that a child process reads.
	readDocument(t, "Makefile")
	readDocument(t, "tools/help.awk")
	out, err := exec.CommandContext(t.Context(), "make", "-s", "-C", root, "help").Output()
	if err != nil {
		t.Fatal(err)
	}
	help := string(out)
	for line := range strings.SplitSeq(help, "\n") {
		if len(line) > 100 {
			t.Errorf("the line %q has %d columns, want at most 100", line, len(line))
		}
	}
	commands := regexp.MustCompile("`make ([a-z0-9 -]+)`").FindAllStringSubmatch(readDocument(t, "CONTRIBUTING.md"), -1)
	if len(commands) == 0 {
		t.Error("CONTRIBUTING.md names no targets")
	}
	for _, command := range commands {
		for target := range strings.FieldsSeq(command[1]) {
			if !strings.Contains(help, "\n  "+target+" ") {
				t.Errorf("CONTRIBUTING.md names the target %s, which make help does not list", target)
			}
		}
	}
}
