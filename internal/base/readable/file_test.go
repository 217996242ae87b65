package readable

import (
	"os"
	"path/filepath"
	"testing"
)

func TestFileLimit(t *testing.T) {
	name := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(name, []byte("12345"), 0o600); err != nil {
		t.Fatal(err)
	}
	if b, err := File(name, 5); err != nil || string(b) != "12345" {
		t.Errorf("at the limit: %q, %v", b, err)
	}
	if _, err := File(name, 4); err == nil || Cause(err).Error() != "it is larger than 4 bytes" {
		t.Errorf("above the limit: %v", err)
	}
}
