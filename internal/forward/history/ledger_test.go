package history

import (
	"context"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/test/inprocess"
)

// records is a Catalog in memory.
type records struct {
	mu     sync.Mutex
	all    map[string]string
	frozen atomic.Bool // it refuses changes
}

func (r *records) All() map[string]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.all)
}

func (r *records) Change(_ context.Context, changed map[string]string) error {
	if r.frozen.Load() {
		return context.DeadlineExceeded
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.Copy(r.all, changed)
	maps.DeleteFunc(r.all, func(_, value string) bool { return value == "" })
	return nil
}

// TestLedger opens a folder and its ledger again and again, as restarts would.
func TestLedger(t *testing.T) {
	inprocess.Bubble(t, func(t *testing.T) {
		b := start(t, t.TempDir()).b
		dir := t.TempDir()
		catalog := &records{all: map[string]string{}}
		session := forward.SessionOf(Name, "")
		now := time.Now()
		settings := Settings{Keep: time.Hour, MaxSize: 1 << 30}
		run := func(use func(*Store)) (gaps []Gap, log string) {
			var text strings.Builder
			s := New(Options{Dir: dir, Logger: slog.New(slog.NewTextHandler(&text, nil))})
			stop := s.KeepLedger(catalog, b, "")
			must(t, s.load())
			s.prune(settings, now)
			s.reportMissing()
			use(s)
			stop()
			return s.Gaps(everything("#")), text.String()
		}
		gaps, _ := run(func(s *Store) {
			save(t, s, now, numbered(1, 2)...)
			save(t, s, now, numbered(3, 5)...)
			for _, name := range []string{"a", "private", "b"} {
				s.Dropped(session, name, broker.DropQueueFull, []string{"private"})
			}
			s.Dropped(session, "a", broker.DropRefused, nil)
			save(t, s, now, Record{Message: numbered(6, 6)[0].Message, Millis: time.Now().UnixMilli() + 1, Number: 6})
		})
		if len(gaps) != 1 || gaps[0].Count != 2 || gaps[0].Reason != "queue full" || gaps[0].From < now.UnixMilli() {
			t.Fatalf("got the gaps %+v, want one of two messages", gaps)
		}
		counted := gaps[0]

		names, _ := filepath.Glob(filepath.Join(dir, "*-5-*"))
		must(t, os.Rename(names[0], filepath.Join(dir, "aside")))
		gaps, log := run(func(*Store) {})
		if len(gaps) != 2 || gaps[0] != (Gap{To: 999, Count: 3, Reason: MissingFile}) || gaps[1] != counted {
			t.Errorf("without a file: got the gaps %+v, want its three messages and %+v", gaps, counted)
		}
		if !strings.Contains(log, names[0]) {
			t.Errorf("the log does not name the missing file: %s", log)
		}
		must(t, os.Rename(filepath.Join(dir, "aside"), names[0]))
		if gaps, log = run(func(*Store) {}); len(gaps) != 1 || log != "" {
			t.Errorf("with the file back: got the gaps %+v and the log %s", gaps, log)
		}

		stale := catalog.All()
		settings.MaxSize = pageSize
		run(func(*Store) {})
		must(t, catalog.Change(t.Context(), stale)) // as after a crash between the two
		if gaps, log = run(func(*Store) {}); len(gaps) != 1 || strings.Contains(log, "missing") {
			t.Errorf("pruned files count as missing: got the gaps %+v and the log %s", gaps, log)
		}

		now = now.Add(2 * settings.Keep)
		if gaps, _ = run(func(*Store) {}); len(gaps)+len(catalog.All()) > 0 {
			t.Errorf("after history.keep: got the gaps %+v and the records %v", gaps, catalog.All())
		}
	})
}
