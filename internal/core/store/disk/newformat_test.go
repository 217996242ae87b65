package disk

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/test/storetest"
)

// TestOpenRaisesTheFormat also checks that only the upgrade of an existing directory is logged.
func TestOpenRaisesTheFormat(t *testing.T) {
	for before := oldestFormat; before <= format; before++ {
		var log strings.Builder
		o := Options{Dir: "data", FS: vfs.NewMem(), Logger: slog.New(slog.NewTextHandler(&log, nil))}
		e := open(t, o, storetest.Limits{})
		if err := e.db.Set([]byte(keyFormat), []byte{byte(before)}, pebble.Sync); err != nil {
			t.Fatal(err)
		}
		shut(e)

		e = open(t, o, storetest.Limits{})
		if got, err := checkFormat(e.db); got != format {
			t.Errorf("from format %d: got format %d, %v; want %d", before, got, err, format)
		}
		shut(e)
		if got, want := strings.Contains(log.String(), "new format"), before < format; got != want {
			t.Errorf("from format %d: got the notice: %v, want %v\n%s", before, got, want, &log)
		}
	}
}
