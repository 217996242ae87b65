package load

// flights holds the messages of a link from when they are sent until they are acknowledged. They are numbered from 0.
type flights struct {
	ring []timing // its length is a power of two
	// The messages from first to written are on their way, and those from written to end wait for the socket or the
	// broker's quota.
	first, written, end uint64
	early               int // acknowledged before an older message
}

// timing says when a message was due, and when it was sent.
type timing struct{ due, sent int64 }

// landed replaces the timing of a message that needs no further answer.
const landed = -1

// ids is the number of packet identifiers. Message n has n%ids+1.
const ids = 65535

func (q *flights) at(n uint64) *timing { return &q.ring[n&uint64(len(q.ring)-1)] }

// add appends n messages.
func (q *flights) add(n int, t timing) {
	for int(q.end-q.first)+n > len(q.ring) {
		old := *q
		q.ring = make([]timing, max(2*len(q.ring), 4))
		for i := q.first; i < q.end; i++ {
			*q.at(i) = *old.at(i)
		}
	}
	for range n {
		*q.at(q.end) = t
		q.end++
	}
}

// waiting returns the number of messages that are not written yet.
func (q *flights) waiting() int { return int(q.end - q.written) }

// open returns the number of messages that have not landed.
func (q *flights) open() int { return int(q.end-q.first) - q.early }

// writable returns how many messages may be written if at most quota may be unacknowledged.
func (q *flights) writable(quota int) int {
	span := int(q.written - q.first)
	return max(min(q.waiting(), quota-span+q.early, ids-span), 0)
}

// land ends the flight of the message with a packet identifier. ok is false if there is none.
func (q *flights) land(id uint16) (t timing, ok bool) {
	n := q.first + (uint64(id)-1+ids-q.first%ids)%ids
	if n >= q.written || q.at(n).due == landed {
		return t, false
	}
	t, q.at(n).due = *q.at(n), landed
	for q.early++; q.first < q.written && q.at(q.first).due == landed; q.first++ {
		q.early--
	}
	return t, true
}
