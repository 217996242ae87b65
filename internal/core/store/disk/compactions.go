package disk

import "github.com/cockroachdb/pebble/v2"

// A compaction writes its new tables before it frees the old ones. It rewrites up to the whole first level, or about
// ten tables of a later level. If that does not fit into the free space, a full disk keeps its deleted messages.

const (
	// tablesPerCompaction leaves a margin above the ten tables.
	tablesPerCompaction = 16
	// maxTables is how many tables may fill the disk, because each table takes memory. It never makes a compaction
	// exceed defaultMinFree.
	maxTables = 32 << 10
	// minTableBytes is the lowest target for the size of a table.
	minTableBytes = 256 << 10
)

// FitCompactions lowers the sizes in o, so that a compaction in dir writes no more than about room bytes. It also fills
// in the defaults of o.
func FitCompactions(o *pebble.Options, dir string, room int64) {
	o.EnsureDefaults()
	usage, err := Usage(o.FS, dir)
	if err != nil {
		return // such a disk never counts as full
	}
	forFewTables := min(int64(usage.TotalBytes/maxTables), defaultMinFree/tablesPerCompaction)
	tableBytes := max(room/tablesPerCompaction, forFewTables, minTableBytes)
	for i, size := range o.TargetFileSizes {
		o.TargetFileSizes[i] = min(size, tableBytes)
	}
	o.FlushSplitBytes = min(o.FlushSplitBytes, 2*tableBytes)
	o.LBaseMaxBytes = min(o.LBaseMaxBytes, tablesPerCompaction*tableBytes)
}
