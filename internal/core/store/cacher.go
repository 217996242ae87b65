package store

// Cacher is implemented by an Engine that caches data from its disk in memory.
type Cacher interface {
	// ReleaseCaches empties the caches.
	ReleaseCaches()
}
