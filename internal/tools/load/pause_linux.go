package load

import (
	"syscall"
	"time"
)

// pause sleeps for a short time. Go's timers can be a millisecond late on an idle system, which would send messages
// in batches; the system call is accurate to about 60 µs.
func pause(d time.Duration) {
	t := syscall.NsecToTimespec(int64(d))
	_ = syscall.Nanosleep(&t, nil) // if interrupted, the caller checks the clock again
}
