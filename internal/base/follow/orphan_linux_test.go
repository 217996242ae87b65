package follow

import (
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
)

// TestStale checks that it is noticed when a file loses its last name. Like a mount, a descriptor still leads to it.
func TestStale(t *testing.T) {
	open, err := os.CreateTemp(t.TempDir(), "")
	if err != nil {
		t.Fatal(err)
	}
	defer open.Close()
	f := File{Name: fmt.Sprint("/proc/self/fd/", open.Fd())}
	warns := func() bool {
		var log strings.Builder
		f.Read()
		f.WarnIfStale(slog.New(slog.NewTextHandler(&log, nil)))
		return log.Len() > 0
	}
	if warns() {
		t.Error("got a warning for an ordinary file")
	}
	if err := os.Remove(open.Name()); err != nil {
		t.Fatal(err)
	}
	if differs, warned := f.Differs(), warns(); !differs || !warned {
		t.Errorf("changed: %v, warning: %v, want both", differs, warned)
	}
}
