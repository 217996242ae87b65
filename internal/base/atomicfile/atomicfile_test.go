package atomicfile

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// TestReplace checks that an error leaves the old file, and no other one.
func TestReplace(t *testing.T) {
	name := filepath.Join(t.TempDir(), "file")
	write := func(text string, fail error) error {
		return Replace(name, func(f *os.File) error {
			_, err := f.WriteString(text)
			return errors.Join(err, fail)
		})
	}
	if err := write("old", nil); err != nil {
		t.Fatal(err)
	}
	broken := errors.New("broken")
	if err := write("half", broken); !errors.Is(err, broken) {
		t.Errorf("the error is %v", err)
	}
	if text, err := os.ReadFile(name); string(text) != "old" || err != nil {
		t.Errorf("after an error the file has %q, %v", text, err)
	}
	if err := write("new", nil); err != nil {
		t.Fatal(err)
	}
	if text, err := os.ReadFile(name); string(text) != "new" || err != nil {
		t.Errorf("the file has %q, %v", text, err)
	}
	if all, err := os.ReadDir(filepath.Dir(name)); len(all) != 1 || err != nil {
		t.Errorf("there are %v, %v", all, err)
	}
}
