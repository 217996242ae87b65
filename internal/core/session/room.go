package session

// This file decides what a store still takes while its disk is nearly full.

// A subscriber keeps up while it has fewer unacknowledged messages and bytes than this.
const (
	KeepsUpMessages = 100
	keepsUpBytes    = 256 << 10
)

// KeepsUp reports whether a nearly full store takes a message of size bytes for a connected subscriber that has not
// acknowledged so many others. Such a message leaves the disk again at once.
func KeepsUp(messages, bytes, size int) bool {
	return messages < KeepsUpMessages && bytes <= keepsUpBytes-size
}

// HistoryFloor returns the free space below which the history takes no messages. It lies above the minimum of the
// store, so that the history is not what fills the disk.
func HistoryFloor(minFree int64) int64 { return minFree + min(minFree/2, 32<<20) }
