package session

import "math"

// Totals is the combined size of the queues that share a limit.
type Totals struct {
	Messages, Bytes int64
	Crowd           int // the queues that compete for the room
}

// Share returns how much of a shared limit one queue may use. crowd is the number of competing queues, used is their
// total usage, and own is this queue's usage. A queue may take whatever is free. It is entitled to a small equal part
// even if nothing is free, so that the largest queues must shrink.
func Share(limit, used, own int64, crowd int) int {
	part := limit / int64(max(crowd, 16))
	return int(min(max(1, part, own+limit-used), math.MaxInt))
}

// Lower returns l with its limits for one queue capped at messages and bytes. An argument of 0 leaves its limit
// unchanged. A lowered limit cannot be exceeded in a burst.
func (l Limits) Lower(messages, bytes int) Limits {
	if messages > 0 && (l.Messages == 0 || messages < l.Messages) {
		l.Messages = messages
		l.Growth.Messages = false
	}
	if bytes > 0 && (l.Bytes == 0 || bytes < l.Bytes) {
		l.Bytes = bytes
		l.Growth.Bytes = false
	}
	return l
}

// Within returns l with its limits for one queue capped at that queue's Share of the total limits. n is the number of
// messages in the queue, and have is their size in bytes.
func (l Limits) Within(all Totals, n, have int) Limits {
	if l.TotalMessages > 0 {
		l = l.Lower(Share(l.TotalMessages, all.Messages, int64(n), all.Crowd), 0)
	}
	if l.TotalBytes > 0 {
		l = l.Lower(0, Share(l.TotalBytes, all.Bytes, int64(have), all.Crowd))
	}
	return l
}

// ProgressUnit is the minimum progress, in bytes, that a subscriber is credited with for one message.
const ProgressUnit = 1 << 10

// Progress returns the bytes of progress that a subscriber is credited with for taking a message of this size.
func Progress(size int) uint32 { return uint32(max(size, ProgressUnit)) }
