package broker

// IgnoreProcessMemory keeps the memory of the test's process from counting against MaxMemory.
func IgnoreProcessMemory(o *Options) {
	o.memoryInUse = func() int64 { return 0 }
}
