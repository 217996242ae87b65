package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestRestoreRefusesADumpThatIsEmptyOrCut(t *testing.T) {
	run := func(input string, args ...string) (code int, out, notes string) {
		var stdout, stderr bytes.Buffer
		code = Run(t.Context(), Process{Args: args, Stdin: strings.NewReader(input), Stdout: &stdout, Stderr: &stderr})
		return code, stdout.String(), stderr.String()
	}
	dir := filepath.Join(t.TempDir(), "data")
	restored := filepath.Join(t.TempDir(), "restored")
	run(smallDump, "store", "restore", "-", "--data", dir)
	_, whole, _ := run("", "store", "dump", dir)
	part := ""
	want := "the dump is empty"
	for line := range strings.Lines(whole) {
		code, _, notes := run(part, "store", "restore", "-", "--data", restored)
		if _, err := os.Stat(restored); code != 1 || !strings.Contains(notes, want) || !strings.Contains(notes, "hint: ") || err == nil {
			t.Fatalf("%q: exit code %d and %q, want %q and no directory", part, code, notes, want)
		}
		part += line
		want = "the dump was cut"
	}
	if code, out, notes := run(whole, "store", "restore", "-", "--data", restored); code != 0 || !strings.Contains(out, "1 session") {
		t.Errorf("the whole dump: exit code %d, %s%s", code, out, notes)
	}
}
