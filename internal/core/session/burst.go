package session

import (
	"strings"
	"time"
)

// A burst waits in the queue of a slow subscriber, so that no publisher has to wait. Such a queue may grow beyond its
// default limits. The part beyond the limits is its excess, and the excess of all queues shares one burst room.
//
// A queue may grow while its excess is smaller than the free part of the room. So a subscriber that never catches up
// takes half of the room at most, and no queue has to shrink for the burst of another one.

// Grace is how long a queue may still grow after its client has left, or after the broker has started.
const Grace = 5 * time.Minute

// Amount is a number of messages, and the bytes of their topics and payloads.
type Amount struct{ Messages, Bytes int64 }

// Plus returns the sum of two amounts.
func (a Amount) Plus(b Amount) Amount { return Amount{a.Messages + b.Messages, a.Bytes + b.Bytes} }

// Minus returns the difference of two amounts.
func (a Amount) Minus(b Amount) Amount { return Amount{a.Messages - b.Messages, a.Bytes - b.Bytes} }

// Growth says which limits a queue may exceed in a burst. A limit that the user has set always applies.
type Growth struct{ Messages, Bytes bool }

// Room is a burst room, or its free part.
type Room struct {
	Messages, Bytes int64
	// Overhead is how many bytes a message takes in addition to its topic and payload.
	Overhead int64
}

// The overhead of a queued message.
const (
	MemoryOverhead = 160
	DiskOverhead   = 32
)

// Without returns the part of the room that an amount leaves free.
func (r Room) Without(a Amount) Room {
	r.Messages -= a.Messages
	r.Bytes -= a.Bytes + a.Messages*r.Overhead
	return r
}

// fits reports whether the room is large enough for an amount.
func (r Room) fits(a Amount) bool {
	rest := r.Without(a)
	return rest.Messages >= 0 && rest.Bytes >= 0
}

// maxDiskRoom is the largest burst room on a disk.
const maxDiskRoom = 2 << 30

// DiskRoom returns the bytes of the burst room on a disk. The room is a quarter of the space that would be free without
// the excess, because a database needs a multiple of its data. free is negative if it is unknown.
func DiskRoom(free, minFree int64, excess Amount) int64 {
	if free < 0 {
		return maxDiskRoom / 4
	}
	usable := free - HistoryFloor(minFree)
	if usable <= 0 {
		return 0
	}
	return min((usable+excess.Bytes)/4, maxDiskRoom)
}

// UsesBurstRoom reports whether the queue of a stored session can have an excess. Identifiers that begin with $ are
// meant for forwards, which have their own limits.
func UsesBurstRoom(clientID string) bool { return !strings.HasPrefix(clientID, "$") }

// Excess returns the part of a queue that lies in the burst room. All its messages count as equally large.
func (l *Limits) Excess(messages, bytes int) Amount {
	if !l.Outgrown(messages, bytes) {
		return Amount{}
	}
	average := max(bytes/messages, 1)
	within := messages - 1
	if l.Growth.Messages {
		within = min(within, l.Messages)
	}
	if l.Growth.Bytes {
		within = min(within, max(l.Bytes/average, 1))
	}
	return Amount{int64(messages - within), int64(bytes - within*average)}
}

// Outgrown reports whether a queue has an excess.
func (l *Limits) Outgrown(messages, bytes int) bool {
	return (l.Growth.Messages && messages > l.Messages) || (l.Growth.Bytes && bytes > l.Bytes && messages > 1)
}

// WithinTotals lowers the free part of a burst room to what the limits for all queues leave.
func (l *Limits) WithinTotals(free Room, messages, bytes int64) Room {
	if l.TotalMessages > 0 {
		free.Messages = min(free.Messages, l.TotalMessages-messages)
	}
	if l.TotalBytes > 0 {
		free.Bytes = min(free.Bytes, l.TotalBytes-bytes)
	}
	return free
}

// Grows reports whether a queue that has reached its limits takes a message into the burst room.
func (l *Limits) Grows(q Queue, o *Offer) bool {
	if (o.QoS == 0 && o.Kind != Irreplaceable) || !l.buffersBursts(q, o) {
		return false
	}
	messages, bytes := q.Fill()
	if fixed := l.fixed(); fixed.Full(messages, bytes, o.Size) {
		return false
	}
	if o.Kind == Irreplaceable { // a member that leaves its group gives back as much room as its messages need here
		return o.Free.fits(Amount{1, int64(o.Size)})
	}
	return o.Free.fits(l.Excess(messages+1, bytes+o.Size))
}

// buffersBursts reports whether a queue may use the burst room now. With the policy Refuse, the publisher keeps the
// messages for an absent client.
func (l *Limits) buffersBursts(q Queue, o *Offer) bool {
	if l.Growth == (Growth{}) || (o.Absent && l.Policy == Refuse) {
		return false
	}
	return q.Attended()
}

// fixed returns the limits that a queue must not exceed.
func (l *Limits) fixed() (fixed Limits) {
	if !l.Growth.Messages {
		fixed.Messages = l.Messages
	}
	if !l.Growth.Bytes {
		fixed.Bytes = l.Bytes
	}
	return fixed
}

// wouldDisplaceBurst reports whether a message with QoS 0 would push a message of a burst out of a full queue.
func (l *Limits) wouldDisplaceBurst(q Queue, o *Offer) bool {
	reliable := *o
	reliable.QoS = 1
	return o.QoS == 0 && l.Grows(q, &reliable) && q.OldestQoS() > 0
}
