package api

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestHugeKeyFileIsReplaced(t *testing.T) {
	name := filepath.Join(t.TempDir(), "login.key")
	if err := errors.Join(os.WriteFile(name, nil, 0o600), os.Truncate(name, keyBytes+(maxLogins/recordBytes+1)*recordBytes)); err != nil {
		t.Fatal(err)
	}
	if err := (&logins{file: name}).load(); err != nil {
		t.Fatal(err)
	}
	if b, err := os.ReadFile(name); err != nil || len(b) != keyBytes {
		t.Errorf("got %d bytes, %v, want only a new key", len(b), err)
	}
}
