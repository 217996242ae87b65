//go:build !unix

package load

import "time"

// ownCPU returns the CPU time used by this process, or 0 if unknown.
func ownCPU() time.Duration { return 0 }
