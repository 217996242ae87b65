//go:build unix

package load

import (
	"syscall"
	"time"
)

// ownCPU returns the CPU time used by this process, or 0 if unknown.
func ownCPU() time.Duration {
	var u syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &u) != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
