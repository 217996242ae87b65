package daemon

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestLogFile: after the file was moved away and opened again, new lines are in a new file. A file that cannot be
// opened changes nothing.
func TestLogFile(t *testing.T) {
	dir := t.TempDir()
	name := filepath.Join(dir, "log", "myelin.log")
	w, file, err := openLog(name, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer file.close()
	say := func(text string) {
		t.Helper()
		if _, err := w.Write([]byte(text)); err != nil {
			t.Fatal(err)
		}
	}
	say("one ")
	if err := os.Rename(name, name+".1"); err != nil {
		t.Fatal(err)
	}
	say("two")
	if err := file.reopen(); err != nil {
		t.Fatal(err)
	}
	say("three ")
	if err := os.Rename(filepath.Dir(name), filepath.Join(dir, "old")); err != nil {
		t.Fatal(err)
	}
	if err := file.reopen(); err == nil || !strings.Contains(err.Error(), name) {
		t.Errorf("reopened without its folder: %v", err)
	}
	say("four")
	for file, want := range map[string]string{"myelin.log.1": "one two", "myelin.log": "three four"} {
		if got, err := os.ReadFile(filepath.Join(dir, "old", file)); err != nil || string(got) != want {
			t.Errorf("%s: %q, %v, want %q", file, got, err, want)
		}
	}
}
