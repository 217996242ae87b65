package disk

import (
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/test/limitfs"
)

func TestFitCompactions(t *testing.T) {
	const mib, gib = 1 << 20, 1 << 30
	for name, c := range map[string]struct{ disk, room, wantTable, wantLevel int64 }{
		"much room":                   {32 * gib, gib, 8 * mib, 64 * mib},
		"the default of min_free":     {32 * gib, defaultMinFree, 4 * mib, 64 * mib},
		"little room":                 {gib, 8 * mib, mib / 2, 8 * mib},
		"little room on a large disk": {1024 * gib, 8 * mib, 4 * mib, 64 * mib},
		"no room":                     {gib, 0, minTableBytes, 4 * mib},
	} {
		o := &pebble.Options{FS: limitfs.New(vfs.NewMem(), c.disk)}
		FitCompactions(o, "data", c.room)
		if table := o.TargetFileSizes[2]; table != c.wantTable || o.LBaseMaxBytes != c.wantLevel {
			t.Errorf("%s: a table has %d bytes and a level %d, want %d and %d", name, table, o.LBaseMaxBytes, c.wantTable, c.wantLevel)
		}
	}
}

func TestUsageOfADirectoryThatDoesNotExistYet(t *testing.T) {
	usage, err := Usage(vfs.Default, filepath.Join(t.TempDir(), "cluster", "state"))
	if err != nil || usage.TotalBytes == 0 {
		t.Errorf("got %+v and the error %v", usage, err)
	}
}
