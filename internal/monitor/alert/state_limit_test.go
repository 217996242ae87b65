package alert

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestHugeStateCountsAsDamaged(t *testing.T) {
	name := filepath.Join(t.TempDir(), "alerts.json")
	if err := errors.Join(os.WriteFile(name, nil, 0o600), os.Truncate(name, maxState+1)); err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	e := &Engine{o: Options{File: name, Logger: slog.New(slog.NewTextHandler(&log, nil))}}
	if _, err := e.load(); err != nil || !strings.Contains(log.String(), "larger than 512 MiB") {
		t.Errorf("got %v and the log %q, want only a log line with the limit", err, log.String())
	}
}
