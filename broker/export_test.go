package broker

// SetMemoryInUse replaces the memory of the test's process, which counts against MaxMemory.
func SetMemoryInUse(o *Options, inUse func() int64) { o.memoryInUse = inUse }
