package probe

import (
	"os"
	"path/filepath"
	"testing"
)

func TestSecretFiles(t *testing.T) {
	name := filepath.Join(t.TempDir(), "password")
	check := func(file, want string) {
		t.Helper()
		if err := os.WriteFile(name, []byte(file), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := compile(t, Check{Target: "mqtt://h", PasswordFile: name}).password; string(got) != want {
			t.Errorf("%q: got %q, want %q", file, got, want)
		}
	}
	for _, text := range []string{"aü\n", "\xEF\xBB\xBFaü\r\n", "\xFF\xFEa\x00\xFC\x00\r\x00\n\x00", "\xFE\xFF\x00a\x00\xFC"} {
		check(text, "aü")
	}
	for _, binary := range []string{
		"a\rb", "a\xFC", "\x00\xFF\r\x80",
		"\xEF\xBB\xBF\x80",      // invalid UTF-8
		"\xFF\xFEa\x00b",        // half a character
		"\xFF\xFE\x00\xD8a\x00", // a lone surrogate
		"\xFE\xFF\x00\x01",      // a control character
	} {
		check(binary, binary)
	}
}
