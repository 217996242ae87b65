//go:build unix

package transport

import "golang.org/x/sys/unix"

// setMode sets the mode of a Unix socket before it is bound. If the system ignores it, the mode is set later.
func setMode(fd int, mode uint32) { _ = unix.Fchmod(fd, mode) }

// MaxFiles returns the maximum number of file descriptors of the process.
func MaxFiles() int {
	var r unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &r) != nil {
		return 1024
	}
	return int(min(uint64(r.Cur), 1<<30)) //nolint:unconvert // signed on some systems
}

// UsedFiles returns the lowest free descriptor, which is a lower limit for the number of open files.
func UsedFiles() int {
	fd, err := unix.Open("/", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return MaxFiles()
	}
	_ = unix.Close(fd)
	return fd
}
