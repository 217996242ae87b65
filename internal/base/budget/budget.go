// Package budget sizes caches and buffers, so that together they fit the memory of a small machine.
package budget

import "runtime/debug"

// Memory is the memory of the whole program in bytes. If it is not positive, there is no limit.
type Memory int64

// OfProgram returns the memory limit of the garbage collector, which `myelin serve` takes from limits.memory.
func OfProgram() Memory { return Memory(debug.SetMemoryLimit(-1)) } // -1 only reads the limit

// ample is the budget from which caches and buffers have their full size.
const ample = 512 << 20

// Share returns the size of a cache or buffer that is full on a large machine. It shrinks in proportion to a small
// budget, to a thirty-second at least.
func (m Memory) Share(full int64) int64 {
	if m <= 0 || m >= ample {
		return full
	}
	return full * max(int64(m), ample/32) / ample
}
