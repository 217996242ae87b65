package session

// This file decides what a store still takes while its disk is nearly full.

// A subscriber keeps up while it has fewer unacknowledged messages and bytes than this.
const (
	KeepsUpMessages = 100
	keepsUpBytes    = 256 << 10
)

// KeepsUp reports whether a connected subscriber is fast enough for a nearly full store to accept a message of the
// given size for it. Such a message will soon be deleted again. messages and bytes describe the subscriber's
// unacknowledged backlog.
func KeepsUp(messages, bytes, size int) bool {
	return messages < KeepsUpMessages && bytes <= keepsUpBytes-size
}

// HistoryFloor returns the free disk space below which the history stops taking messages. It is higher than minFree,
// the store's own minimum, so that the history never causes a full disk.
func HistoryFloor(minFree int64) int64 { return minFree + min(minFree/2, 32<<20) }
