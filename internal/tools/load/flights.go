package load

// flights is a ring buffer that tracks a link's outgoing messages until they are acknowledged. Messages are numbered
// from 0, and first <= written <= end always holds.
type flights struct {
	ring []timing // its length is a power of two
	// Messages in [first, written) have been written, and first is the oldest that is unacknowledged. Messages in
	// [written, end) wait for the socket or for the broker's quota.
	first, written, end uint64
	early               int // how many messages in [first, written) are already acknowledged
}

// timing says when a message was due, and when it was sent.
type timing struct{ due, sent int64 }

// ackedMark is stored in timing.due to mark a message as acknowledged.
const ackedMark = -1

// ids is the number of valid packet identifiers. Message n uses the identifier n%ids+1.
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

// open returns the number of unacknowledged messages, whether written or not.
func (q *flights) open() int { return int(q.end-q.first) - q.early }

// writable returns how many of the waiting messages may be written now. The parameter quota is the maximum number of
// messages that may be written but unacknowledged.
func (q *flights) writable(quota int) int {
	span := int(q.written - q.first)
	return max(min(q.waiting(), quota-span+q.early, ids-span), 0)
}

// acknowledge marks the message with packet identifier id as acknowledged, and returns its timing. ok is false if no
// such message is in flight.
func (q *flights) acknowledge(id uint16) (t timing, ok bool) {
	n := q.first + (uint64(id)-1+ids-q.first%ids)%ids
	if n >= q.written || q.at(n).due == ackedMark {
		return t, false
	}
	t = *q.at(n)
	q.at(n).due = ackedMark
	for q.early++; q.first < q.written && q.at(q.first).due == ackedMark; q.first++ {
		q.early--
	}
	return t, true
}
