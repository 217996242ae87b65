package store

// Budget is the memory of the whole program in bytes. If it is not positive, there is no limit.
type Budget int64

// ample is the budget from which caches and buffers have their full size.
const ample = 512 << 20

// Share returns the size of a cache or buffer that is full on a large machine. It shrinks in proportion to a small
// budget, to a thirty-second at least.
func (b Budget) Share(full int64) int64 {
	if b <= 0 || b >= ample {
		return full
	}
	return full * max(int64(b), ample/32) / ample
}

// Cacher is implemented by an Engine that keeps copies of what is on its disk in memory.
type Cacher interface {
	// ReleaseCaches drops these copies.
	ReleaseCaches()
}
