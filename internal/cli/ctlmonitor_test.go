package cli

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/base/control"
	past "github.com/myelin-mqtt/myelin/internal/monitor/series"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// TestCtlWithTheMonitorsFile checks that --config accepts a broker's file, or a monitor's file in any common encoding.
func TestCtlWithTheMonitorsFile(t *testing.T) {
	dir := t.TempDir()
	h, err := past.Open(past.Options{Dir: filepath.Join(dir, "kept"), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	ln, err := control.Listen(filepath.Join(dir, "kept"))
	if err != nil {
		t.Fatal(err)
	}
	s := api.New(api.Options{Logger: slog.New(slog.DiscardHandler), Monitor: func() *api.Monitoring { return &api.Monitoring{History: h} }})
	s.Serve(ln)
	t.Cleanup(func() {
		s.Close()
		if err := h.Close(); err != nil {
			t.Error(err)
		}
	})
	const file = "data: kept\nprobes:\n  - {name: a, target: mqtt://localhost, password_env: NOT_SET_HERE, username: u}\n"
	for name, x := range map[string]struct {
		text string
		ok   bool
	}{
		"a monitor's":       {file, true},
		"saved on Windows":  {"\ufeff" + strings.ReplaceAll(file, "\n", "\r\n"), true},
		"another monitor's": {"modules: [{name: a}]\n", false},
		"a broker's":        {"data: kept\n", true},
		"nobody's":          {"data: kept\nprobe: 1\n", false},
	} {
		path := filepath.Join(dir, "m.yaml")
		if err := os.WriteFile(path, []byte(x.text), 0o600); err != nil {
			t.Fatal(err)
		}
		var out bytes.Buffer
		c := ctlCommand(Process{Stdout: &out, Stderr: io.Discard})
		c.SetArgs([]string{"runs", "--config", path, "--json"})
		c.SetOut(&out)
		c.SetErr(io.Discard)
		c.SilenceErrors, c.SilenceUsage = true, true
		if err := c.ExecuteContext(context.Background()); (err == nil) != x.ok {
			t.Errorf("with %s file: %v", name, err)
		} else if err != nil && name == "another monitor's" && !errors.Is(err, control.ErrNotRunning) {
			t.Errorf("a monitor that does not run: %v", err)
		}
	}
}
