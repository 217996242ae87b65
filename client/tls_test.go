package client

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestHint checks that file errors and connection errors are distinguished, and have hints.
func TestHint(t *testing.T) {
	_, err := LoadTLS(TLSFiles{CAs: []string{"no such file"}})
	if h := Hint(err); !strings.Contains(h, "path") {
		t.Errorf("%v: hint %q", err, h)
	}
	ctx, cancel := context.WithTimeout(t.Context(), wait.Patience)
	defer cancel()
	_, err = Dial(ctx, "unix:///no/such/socket", Options{})
	if e, ok := errors.AsType[*DialError](err); !ok || e.Phase != PhaseTCP || Hint(err) == "" {
		t.Errorf("%v: hint %q", err, Hint(err))
	}
}
