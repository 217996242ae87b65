package serve

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// TestABackupHasTheFilesOfAllParts compares backups with a data directory that the whole program has written.
func TestABackupHasTheFilesOfAllParts(t *testing.T) {
	t.Parallel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	running := t.TempDir()
	stopped := t.TempDir()
	addFigures(t, dir)
	h, err := startHouse(t, dir)
	check(err)
	h.grow(0)
	h.stop()
	check(os.MkdirAll(filepath.Join(dir, "monitor", "devices"), 0o700))
	for _, name := range []string{"tokens", "last-seen.jsonl", "monitor/alerts.json", "monitor/devices/a.jsonl", "monitor/history.db"} {
		f, err := os.OpenFile(filepath.Join(dir, name), os.O_CREATE|os.O_WRONLY, 0o600)
		check(err)
		check(f.Close())
	}
	all := takeImage(t, dir)
	view, err := disk.OpenView(dir, nil)
	check(err)
	check(errors.Join(view.Backup(t.Context(), stopped), view.Close()))
	_, err = startHouse(t, dir)
	check(err)
	check(api.Local(dir).Call(t.Context(), operation("backup"), values{"dir": running}, new(values)))

	const ofTheStore = `^(\d+\.(log|sst)|MANIFEST-.*|OPTIONS-.*|marker\..*|LOCK|reserve)$`
	for backup, mayLack := range map[string]string{
		stopped: ofTheStore,
		running: ofTheStore + `|\.sum$|^(figures\.db|monitor/history\.db|login\.key|broker-id)$`,
	} {
		has := takeImage(t, backup)
		spared := regexp.MustCompile(mayLack)
		for name := range all {
			if _, found := has[name]; !found && !spared.MatchString(name) {
				t.Errorf("the backup lacks %s (of a running broker: %v)", name, backup == running)
			}
		}
	}
}
