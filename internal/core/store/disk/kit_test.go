package disk

import (
	"os"
	"runtime"

	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// sampleSize returns how many of n similar cases a test tries: all in CI, and otherwise a sample. With the race
// detector it tries few, because such tests run again without it.
func sampleSize(n int) int {
	switch {
	case raceEnabled:
		return 1 + n/40
	case os.Getenv("CI") == "":
		return 1 + n/8
	}
	return n
}

// next calls Next and waits for the reader. left reports whether messages are still queued.
func next(s store.Session, buf []store.Delivery, now uint32) (n int, left bool) {
	q := s.(*queue)
	for {
		q.e.mu.Lock()
		if q.sink() == nil && !q.ended {
			q.ensureWindow().sink = new(claimer)
		}
		q.e.mu.Unlock()
		n, _ = q.Next(buf, now)
		q.e.mu.Lock()
		waiting, reading := q.n(), q.w != nil && q.w.reading > 0
		q.e.mu.Unlock()
		if n > 0 || waiting == 0 {
			return n, waiting > 0
		}
		for reading {
			runtime.Gosched()
			q.e.mu.Lock()
			reading = q.w != nil && q.w.reading > 0
			q.e.mu.Unlock()
		}
	}
}
