//go:build !linux

package disk

import "github.com/cockroachdb/pebble/v2/vfs"

// systemFS returns the file system of the operating system.
func systemFS() FS { return vfs.Default }
