package readable

import (
	"io/fs"
	"strings"
	"testing"
)

func TestHint(t *testing.T) {
	if h := Hint("/a b/c", fs.ErrPermission); !strings.Contains(h, "sudo chgrp ") ||
		!strings.Contains(h, " '/a b/c' && sudo chmod g+r '/a b/c'`") || !strings.Contains(h, Who()) {
		t.Errorf("got hint %q, want chgrp and chmod with the quoted path, and the user's name", h)
	}
	if h := Hint("x", fs.ErrNotExist); !strings.Contains(h, "check the path") {
		t.Errorf("got hint %q, want advice to check the path", h)
	}
	if h := Hint("x", fs.ErrInvalid); h != "" {
		t.Errorf("got hint %q, want none", h)
	}
}
