package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"runtime"
	"sync"
	"syscall"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/retry"
)

// Pebble repeats a failed flush, compaction or read of a table at once, thousands of times a second and without end. It
// has no setting for a delay, but each attempt starts with a file operation. So the file system that Pebble uses delays
// operations that keep failing.

// noSpace reports whether an operation failed because the disk is full, or a quota is exceeded.
func noSpace(err error) bool {
	const diskFull, handleDiskFull = syscall.Errno(112), syscall.Errno(39)
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return true
	}
	return runtime.GOOS == "windows" && (errors.Is(err, diskFull) || errors.Is(err, handleDiskFull))
}

// isTemporary reports whether an operation failed for a reason that may go away: a lack of disk space, file descriptors
// or memory, or wrong permissions. Nothing has changed on the disk, so the operation can be repeated.
func isTemporary(err error) bool {
	return noSpace(err) || errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.ENOMEM) ||
		errors.Is(err, fs.ErrPermission)
}

const (
	freeFailures = 3                     // consecutive failures that are not delayed
	readDelay    = 20 * time.Millisecond // delay of a failed read, for which a client may be waiting
	maxDelay     = time.Second           // maximum delay of a failed write
	forgetAfter  = 10 * time.Second      // period without a failure that resets the counter
)

// backoff counts consecutive failures.
type backoff struct {
	mu   sync.Mutex
	n    int
	last time.Time
}

// failed counts a failure and returns the number of consecutive failures.
func (b *backoff) failed(now time.Time) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	if now.Sub(b.last) > forgetAfter {
		b.n = 0
	}
	b.n++
	b.last = now
	return b.n
}

// delay returns how long the n-th consecutive failure is delayed.
func delay(n int, reads bool) time.Duration {
	n -= freeFailures
	switch {
	case n <= 0:
		return 0
	case reads:
		return readDelay
	}
	return retry.Pause(10*time.Millisecond, maxDelay, n)
}

// LogLimiter limits the error messages of the database, which logs every failed attempt. It logs the first few errors
// of a period, and then how many were left out.
type LogLimiter struct {
	mu      sync.Mutex
	begin   time.Time
	n, left int
}

const (
	quietEvery = 30 * time.Second
	quietLimit = 3 // messages in each period
)

// Log logs an error of the database unless there were too many.
func (q *LogLimiter) Log(to *slog.Logger, now time.Time, text string) {
	q.mu.Lock()
	if now.Sub(q.begin) > quietEvery {
		q.begin = now
		q.n = 0
	}
	q.n++
	if q.n > quietLimit {
		q.left++
		q.mu.Unlock()
		return
	}
	left := q.left
	q.left = 0
	q.mu.Unlock()
	if left > 0 {
		text += fmt.Sprintf(" (%d more errors were not logged)", left)
	}
	to.Error("database: " + text)
}
