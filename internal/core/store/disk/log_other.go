//go:build !linux

package disk

// engineFS returns the file system of an Engine.
func engineFS() FS { return SystemFS() }
