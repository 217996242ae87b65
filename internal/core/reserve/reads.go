package reserve

import "sync"

// SmallRead is the number of bytes that a store may always read for a session.
const SmallRead = 16 << 10

// Reads limits how many bytes of queued messages a store reads from its disk in a period. Without that limit, many
// clients that return together would fill the memory before the broker can tell which of them hang.
//
// The zero value and a nil pointer have no limit. The methods are safe for concurrent use.
type Reads struct {
	mu      sync.Mutex
	limited bool
	left    int64 // the last read may overdraw it
	waiting []func()
}

// Portion returns the number of bytes to read at a time: usual, or SmallRead if the period's bytes are used up.
func (r *Reads) Portion(usual int64) int64 {
	if r == nil {
		return usual
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.usedUp() {
		return SmallRead
	}
	return usual
}

// Admit reports whether the store may read so many bytes now. If not, a later Renew calls retry, which must not block.
func (r *Reads) Admit(bytes int64, retry func()) bool {
	if r == nil || bytes <= SmallRead {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.usedUp() {
		r.waiting = append(r.waiting, retry)
		return false
	}
	if r.limited {
		r.left -= bytes
	}
	return true
}

// Renew begins a period in which the store may read so many bytes; 0 means no limit. The reads that have waited try
// again, in the order in which they came.
func (r *Reads) Renew(bytes int64) {
	var waiting []func()
	r.mu.Lock()
	r.limited = bytes > 0
	r.left = min(r.left, 0) + bytes
	if !r.usedUp() {
		waiting = r.waiting
		r.waiting = nil
	}
	r.mu.Unlock()
	for _, retry := range waiting {
		retry()
	}
}

func (r *Reads) usedUp() bool { return r.limited && r.left <= 0 }
