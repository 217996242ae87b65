//go:build unix

package disk

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestDirectoryGone checks that the store fails, and reports the reason, when its directory was deleted or replaced.
func TestDirectoryGone(t *testing.T) {
	for _, x := range []struct {
		name, want string
		act        func(dir string) error
	}{
		{"deleted", "deleted", func(dir string) error {
			if os.RemoveAll(dir) == nil {
				return nil
			}
			return os.RemoveAll(dir) // the store has created a file meanwhile
		}},
		{"emptied", "LOCK was deleted", func(dir string) error {
			all, err := filepath.Glob(filepath.Join(dir, "*"))
			for _, name := range all {
				err = errors.Join(err, os.Remove(name))
			}
			return err
		}},
		{"without its log", ".log was deleted", func(dir string) error {
			logs, err := filepath.Glob(filepath.Join(dir, "*.log"))
			return errors.Join(err, os.Remove(logs[len(logs)-1]))
		}},
		{"replaced", "replaced", func(dir string) error {
			return errors.Join(os.Rename(dir, dir+".old"), os.Mkdir(dir, 0o700), os.WriteFile(filepath.Join(dir, "LOCK"), nil, 0o600))
		}},
	} {
		t.Run(x.name, func(t *testing.T) {
			t.Parallel()
			log := new(logged)
			dir := filepath.Join(t.TempDir(), "data")
			e, err := Open(Options{Dir: dir, Logger: slog.New(slog.NewTextHandler(log, nil))})
			if err != nil {
				t.Fatal(err)
			}
			defer shut(e)
			a := claim(t, e, store.ClaimRequest{ClientID: "a", Expiry: 100})
			if err := x.act(dir); err != nil {
				t.Fatal(err)
			}
			wait.Until(t, "the store has failed", func() bool { return e.Stats().State == store.Failed && e.Stats().Err != nil })
			if err := e.Stats().Err; !strings.Contains(err.Error(), dir) || !strings.Contains(err.Error(), x.want) {
				t.Errorf("it says %v", err)
			}
			if err := e.push(t, message(t, "t", "1", 1, false), a.s); !errors.Is(err, ErrFailed) {
				t.Errorf("publish: %v", err)
			}
			if n := log.count("level=ERROR"); n != 1 || log.count(dir) == 0 {
				t.Errorf("%d errors were logged", n)
			}
		})
	}
}
