// Package budget sizes caches and buffers, so that together they fit the memory of a small machine.
package budget

import "runtime/debug"

// Memory is the memory budget of the whole program, in bytes. If it is not positive, there is no limit.
type Memory int64

// OfProgram returns the memory limit of the garbage collector, which `myelin serve` takes from limits.memory.
func OfProgram() Memory { return Memory(debug.SetMemoryLimit(-1)) } // -1 only reads the limit

// ample is the smallest budget at which caches and buffers get their full size.
const ample = 512 << 20

// Share scales the size of a cache or buffer to the budget. It returns full if the budget is large or unlimited, and
// proportionally less otherwise, but never less than full/32.
func (m Memory) Share(full int64) int64 {
	if m <= 0 || m >= ample {
		return full
	}
	return full * max(int64(m), ample/32) / ample
}

// Grow scales a limit up for a large budget. It returns usual up to the budget at which Share returns the full size,
// and rises from there to largest at twice that budget.
func (m Memory) Grow(usual, largest int64) int64 {
	extra := min(max(m-ample, 0), ample)
	return usual + (largest-usual)*int64(extra)/ample
}

// Entries returns the limit for a table that grows with the number of devices. It allows one entry for each perEntry
// bytes of the budget, less the program's own needs. The result is between least and a hundred times that.
func (m Memory) Entries(least int, perEntry Memory) int {
	const program = 32 << 20
	return int(min(max((m-program)/perEntry, Memory(least)), 100*Memory(least)))
}

// AlwaysStored is the payload size up to which a message can be stored regardless of the budget.
const AlwaysStored = 1 << 20

// LargestStored returns the size of the largest payload that may be stored on disk, or 0 if there is no limit. The
// limit depends on the memory budget, because writing a message, reading it and setting it aside need up to thirty
// times its size in memory. Part of the budget is also reserved for the program itself.
func (m Memory) LargestStored() int {
	const program = 32 << 20
	if m <= 0 {
		return 0
	}
	return int(min(max((m-program)/32, AlwaysStored), 1<<30))
}

// CanStore reports whether a packet of this size can be stored on disk.
func (m Memory) CanStore(size int) bool {
	const topicAndProperties = 64 << 10
	return m <= 0 || size <= m.LargestStored()+topicAndProperties
}

// ForRetained returns how many bytes the retained messages may have: about a third of the budget, minus an allowance
// for the program itself. It returns 0 if there is no limit.
func (m Memory) ForRetained() int64 {
	if m <= 0 {
		return 0
	}
	return int64(max(m/3-8<<20, m/8, 1))
}

// RetainedCost is the memory of a retained message apart from its topic, properties and payload.
const RetainedCost = 256

// RetainedMessages derives a limit on the number of retained messages from their size limit. The parameter room is the
// total number of bytes allowed for them.
func RetainedMessages(room int64) int { return int(min(max(room/RetainedCost, 1), 1<<30)) }
