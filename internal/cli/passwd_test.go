package cli

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestPasswdWarnsWhenItReplacesAFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "users")
	f := func(user string, want bool) {
		t.Helper()
		code, _, stderr := ran(t.Context(), strings.NewReader("secret\n"), "passwd", "-c", "-H", "sha512", file, user)
		if code != 0 || strings.Contains(stderr, "replaced all users") != want {
			t.Errorf("%s: got exit code %d and %q, want a warning: %v", user, code, stderr, want)
		}
	}
	f("ada", false)
	f("bob", true)
}
