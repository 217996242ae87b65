package disk

import (
	"runtime"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/core/store"
)

func TestMain(m *testing.M) {
	defer runtime.KeepAlive(make([]byte, 32<<20)) // with a larger heap, the garbage is collected less often
	m.Run()
}

// smallLogs is the MemTableBytes of tests that copy or read all files. The space for a log of that size is allocated at
// once.
const smallLogs = 512 << 10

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
		waiting := q.n()
		reading := q.w != nil && q.w.reading > 0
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
