package follow

import (
	"os"
	"path/filepath"
	"testing"
)

func TestChanged(t *testing.T) {
	f := File{Name: filepath.Join(t.TempDir(), "f")}
	write := func(text string) {
		t.Helper()
		if err := os.WriteFile(f.Name, []byte(text), 0o604); err != nil {
			t.Fatal(err)
		}
	}
	looks := func(what string, want ...bool) {
		t.Helper()
		for i, w := range want {
			if got := f.Changed(); got != w {
				t.Errorf("%s, poll %d: Changed = %v, want %v", what, i+1, got, w)
			}
		}
	}
	f.Read()
	looks("not there", false, false)
	write("a")
	looks("made", false, true, true)
	f.Read()
	looks("read", false, false)
	if !f.Open() || f.Loose() {
		t.Error("others can read it, and not write")
	}
	if err := os.Chmod(f.Name, 0o602); err != nil {
		t.Fatal(err)
	}
	f.Read()
	if !f.Loose() {
		t.Error("others can write it")
	}
	write("ab")
	looks("being written", false)
	write("abc")
	looks("at rest", false, true)
	f.Read()
	if err := os.Remove(f.Name); err != nil {
		t.Fatal(err)
	}
	looks("gone", false, true, true)
	f.Read()
	looks("known to be gone", false, false)
}
