package control

import (
	"fmt"
	"os"
)

// maxDirLen is the longest directory path that still leaves room for the socket's name in a Unix socket address, on
// every system.
const maxDirLen = 80

// shortPath returns a path of the directory that fits into the address of a socket. It is valid until done is called.
func shortPath(dir string) (path string, done func(), err error) {
	if len(dir) <= maxDirLen {
		return dir, func() {}, nil
	}
	f, err := os.Open(dir)
	if err != nil {
		return "", nil, err
	}
	return fmt.Sprintf("/proc/self/fd/%d", f.Fd()), func() { _ = f.Close() }, nil
}
