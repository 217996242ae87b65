package disk

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/test/limitfs"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/storetest"
)

// TestLogTail checks that the preallocated log can be read after a crash, and that a torn record does not affect
// earlier ones.
func TestLogTail(t *testing.T) {
	dir := t.TempDir()
	e := open(t, Options{Dir: dir}, storetest.Limits{})
	defer func() { shut(e) }()
	s := claim(t, e, store.ClaimRequest{ClientID: "a", Expiry: 100}).s
	var synced []byte // as it was before the last record, which a crash can only tear before it is synced
	for i := range 5 {
		var err error
		synced, err = os.ReadFile(filepath.Join(dir, syncedName))
		if err != nil {
			t.Fatal(err)
		}
		if err := do(t, func(c store.Completer) (bool, error) {
			return e.Publish(message(t, "t", fmt.Sprint("message ", i), 1, false), []store.Target{{To: s, QoS: 1}}, store.Inbound{}, c, 0)
		}); err != nil {
			t.Fatal(err)
		}
	}
	logs, err := filepath.Glob(filepath.Join(dir, "*.log"))
	if err != nil || len(logs) != 1 {
		t.Fatalf("%v, %v", logs, err)
	}
	b, err := os.ReadFile(logs[0])
	if err != nil {
		t.Fatal(err)
	}
	if len(b) < 1<<20 {
		need.Lack(t, "this file system cannot allocate: the log has", len(b), "bytes")
	}
	end := len(b)
	for end > 0 && b[end-1] == 0 {
		end--
	}
	for name, c := range map[string]struct {
		spoil func(log []byte)
		want  int
	}{
		"whole":   {func([]byte) {}, 5},
		"cut":     {func(log []byte) { clear(log[end-3 : end]) }, 4},
		"garbled": {func(log []byte) { log[end-1], log[end-2] = log[end-2]+3, 0xD5 }, 4}, // more than a bit
	} {
		t.Run(name, func(t *testing.T) {
			crashed := t.TempDir()
			if err := os.CopyFS(crashed, os.DirFS(dir)); err != nil {
				t.Fatal(err)
			}
			log := filepath.Join(crashed, filepath.Base(logs[0]))
			spoiled := append([]byte(nil), b...)
			c.spoil(spoiled)
			err := errors.Join(os.WriteFile(log, spoiled, 0o600), os.WriteFile(filepath.Join(crashed, syncedName), synced, 0o600))
			if err != nil {
				t.Fatal(err)
			}
			for range 2 { // the second time after a regular close
				e := open(t, Options{Dir: crashed}, storetest.Limits{})
				s := claim(t, e, store.ClaimRequest{ClientID: "a", Expiry: 100}).s
				if n, _ := s.Queued(); n != c.want {
					t.Errorf("%d messages are left, want %d", n, c.want)
				}
				shut(e)
			}
		})
	}
}

// TestLogsOnSmallDisk checks that the preallocated logs, which are kept for reuse, leave a small disk to the messages.
func TestLogsOnSmallDisk(t *testing.T) {
	const total = 32 << 20
	dir := t.TempDir()
	e := open(t, Options{Dir: dir, FS: limitfs.New(engineFS(), total), ReserveBytes: -1}, storetest.Limits{})
	defer shut(e)
	claim(t, e, store.ClaimRequest{ClientID: "a", Expiry: 100})
	logs, err := filepath.Glob(filepath.Join(dir, "*.log"))
	if err != nil || len(logs) != 1 {
		t.Fatalf("%v, %v", logs, err)
	}
	log, err := os.Stat(logs[0])
	if err != nil {
		t.Fatal(err)
	}
	if all := (keptLogs + 1) * log.Size(); all > total/4 {
		t.Errorf("the logs take %d of %d bytes, want at most a quarter", all, total)
	}
}
