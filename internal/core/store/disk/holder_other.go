//go:build !unix || aix

package disk

// holder returns 0: the process is unknown.
func holder(string) int { return 0 }

// shareLock does nothing on these systems.
func shareLock(uintptr) error { return nil }
