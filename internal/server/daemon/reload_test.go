package daemon

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/part"
)

// TestChangesThatNeedARestart checks which valid configurations a reload refuses.
func TestChangesThatNeedARestart(t *testing.T) {
	const one = "listeners: ['tcp://localhost:1']\n"
	for _, x := range []struct{ from, to, want string }{
		{one, "", "the file has no settings"},
		{one, "{}", ""},
		{"", "# still empty", ""},
		{one, "listeners: [{url: 'tcp://localhost:1', systemd: a}]", "systemd passes"},
		{one, "listeners: [{url: 'tcp://localhost:2', systemd: a}]", "systemd passes"},
		{"listeners: [{url: 'tcp://localhost:1', systemd: a}]", one, "systemd passes"},
		{one, "listeners: ['tls://localhost:1']\nacme: {domains: mqtt.example.org}", "ACME"},
		{"http: {listen: ':1'}", "http: {listen: 'off'}", "would stay open"},
		{"pprof: 127.0.0.1:1", "{}", "would stay open"},
		{"http: {listen: 'off'}", "http: {listen: ':1'}", ""},
	} {
		d := &daemon{Host: part.Host{Started: loadText(t, x.from)}}
		d.Current.Store(&d.Started)
		if got := fault.Of(d.checkChange(loadText(t, x.to))).Error(); !strings.Contains(got, x.want) || (x.want == "" && got != "") {
			t.Errorf("from %q to %q: got %q, want %q", x.from, x.to, got, x.want)
		}
	}
}

func TestAnEmptyFileIsDoubted(t *testing.T) {
	if empty, meant := Warnings(loadText(t, "# nothing"), nil), Warnings(loadText(t, "{}"), nil); len(empty) != 1 || len(meant) != 0 {
		t.Errorf("got the warnings %v and %v, want only the first", empty, meant)
	}
}

func loadText(t *testing.T, text string) config.Config {
	t.Helper()
	file := filepath.Join(t.TempDir(), "m.yaml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	c, faults := config.Load(file, nil, nil)
	if len(faults) > 0 {
		t.Fatal(faults)
	}
	return c
}
