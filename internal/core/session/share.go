package session

import "math"

// Totals is the combined size of the queues that share a limit.
type Totals struct {
	Messages, Bytes int64
	Crowd           int // the queues that compete for the room
}

// Share returns how much of a shared limit one queue may use. The parameter crowd is the number of competing queues.
// The parameters used and own are the current usage of all queues and of this queue.
//
// A queue may grow into whatever is free. Even if nothing is free, it is entitled to a small equal part of the limit.
// The largest queues then have to shrink to make room.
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

// Within returns a copy of l whose per-queue limits are capped at one queue's Share of the total limits. The last two
// arguments are the number of messages in that queue and their size in bytes.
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
