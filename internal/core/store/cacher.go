package store

// Cacher is implemented by an Engine that keeps copies of what is on its disk in memory.
type Cacher interface {
	// ReleaseCaches drops these copies.
	ReleaseCaches()
}
