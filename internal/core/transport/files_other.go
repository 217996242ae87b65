//go:build !unix

package transport

func setMode(int, uint32) {}

// MaxFiles returns a large number, because there is no limit.
func MaxFiles() int { return 1 << 20 }

// UsedFiles returns 0, because the number is unknown.
func UsedFiles() int { return 0 }
