//go:build !linux

package control

// shortPath returns the directory unchanged. If the address is too long, the system reports an error.
func shortPath(dir string) (path string, done func(), err error) { return dir, func() {}, nil }
