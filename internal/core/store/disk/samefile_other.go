//go:build !unix

package disk

import "github.com/cockroachdb/pebble/v2/vfs"

// sameFile returns true, because files in use cannot be deleted on these systems.
func sameFile(_, _ vfs.FileInfo) bool { return true }
