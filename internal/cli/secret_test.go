package cli

import (
	"os"
	"path/filepath"
	"testing"
)

func TestSecretAsEditorsSaveIt(t *testing.T) {
	file := filepath.Join(t.TempDir(), "password")
	for saved, want := range map[string]string{
		"pw\n": "pw", "\uFEFFpw\r\n": "pw", "\xFF\xFEp\x00w\x00\r\x00\n\x00": "pw", "\xFF\xFE\x01\x00": "\xFF\xFE\x01\x00",
	} {
		if err := os.WriteFile(file, []byte(saved), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := readSecret(file); got != want || err != nil {
			t.Errorf("%q is read as %q, %v", saved, got, err)
		}
	}
}
