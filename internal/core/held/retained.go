package held

import "github.com/myelin-mqtt/myelin/packet"

// A client gets the messages from before its SUBSCRIBE first, then the retained messages, and then newer messages. The
// broker takes these steps:
//
//  1. BeginSubscribe marks the SUBSCRIBE. Newer messages wait from now on.
//  2. When OlderSent returns true, the broker sends each retained message or queues it in the store, and calls Found.
//  3. EndSearch records that no more retained messages follow.
//  4. FinishSubscribe releases the newer messages as soon as all retained messages have been sent.

// Mark is the position of a SUBSCRIBE among the messages of a Queue. A direct message is newer than the SUBSCRIBE if
// its sequence number is at least direct. A stored message is newer if its LSN is at least lsn.
type Mark[O any] struct {
	queue  *Queue[O]
	direct int
	lsn    uint64
}

// directWaits reports whether the first direct message has to wait for retained messages.
func (q *Queue[O]) directWaits() bool { return q.forRetained && q.popped >= q.since.direct }

// storedWaits reports whether the stored message with this LSN has to wait for retained messages.
func (q *Queue[O]) storedWaits(lsn uint64) bool { return q.forRetained && lsn >= q.since.lsn }

// BeginSubscribe makes new messages wait for the retained messages of a SUBSCRIBE, and returns its mark. If an earlier
// SUBSCRIBE is still in progress, the new mark takes effect with AdvanceTo.
func (q *Queue[O]) BeginSubscribe(s Session) Mark[O] {
	mark := Mark[O]{queue: q, direct: q.popped + len(q.direct), lsn: max(q.reached, s.StoreTail())}
	q.searching = true
	if !q.forRetained {
		q.forRetained = true
		q.found = false
		q.replays = 0
		q.since = mark
	}
	return mark
}

// WaitsForRetained reports whether new messages wait for the retained messages of a SUBSCRIBE.
func (q *Queue[O]) WaitsForRetained() bool { return q.forRetained }

// IsLater reports whether messages have arrived between the SUBSCRIBE in progress and the SUBSCRIBE at mark.
func (q *Queue[O]) IsLater(mark Mark[O]) bool {
	return mark.queue == q && (mark.direct > q.since.direct || mark.lsn > q.since.lsn)
}

// AdvanceTo continues with a later SUBSCRIBE, which releases the messages before its mark. It returns false and does
// nothing while retained messages of the current SUBSCRIBE are unsent.
func (q *Queue[O]) AdvanceTo(s Session, mark Mark[O]) bool {
	if !q.retainedSent(s) {
		return false
	}
	q.since = mark
	return true
}

// OlderSent reports whether all messages from before the current SUBSCRIBE have been sent.
func (q *Queue[O]) OlderSent(s Session) bool {
	holdsOlderDirect := len(q.direct) > 0 && !q.directWaits()
	if s.HasQueued() || q.Blocked() || holdsOlderDirect {
		return false
	}
	if q.reached >= q.since.lsn { // the store has returned all older messages
		return q.replays > 0 || !s.AwaitsStore()
	}
	return !s.AwaitsStore() && s.StoreTail() == 0
}

// Found records a retained message for the SUBSCRIBE. viaStore means that the broker queues the message in the store.
func (q *Queue[O]) Found(viaStore bool) {
	q.found = true
	if viaStore {
		q.replays++
	}
}

// Replays returns the number of retained messages that the store has yet to return.
func (q *Queue[O]) Replays() int { return q.replays }

// EndSearch records that the broker has found all retained messages. It reports whether a search was in progress.
func (q *Queue[O]) EndSearch() bool {
	wasSearching := q.searching
	q.searching = false
	return wasSearching
}

// FinishSubscribe releases the new messages if the search has ended and all retained messages have been sent. The
// broker must have offered all messages that it has fetched from the store.
func (q *Queue[O]) FinishSubscribe(s Session) {
	if !q.forRetained || q.searching {
		return
	}
	if !q.found || q.retainedSent(s) {
		q.StopWaitingForRetained()
	}
}

// StopWaitingForRetained releases the new messages, even if retained messages are unsent.
func (q *Queue[O]) StopWaitingForRetained() {
	q.forRetained = false
	q.updates = nil
}

// retainedSent reports whether all retained messages that were found so far have been sent.
func (q *Queue[O]) retainedSent(s Session) bool {
	if q.replays > 0 {
		if s.StoreQueued() > 0 {
			return false
		}
		q.replays = 0 // the missing messages have expired in the store
	}
	return !hasUnsent(s)
}

// SendsFirst returns the message to send now for the retained message m, which the client gets with the given QoS,
// subscription identifier and LSN. now is in Unix seconds, and q may be nil.
//
// The result is usually m. But if the topic has changed since the SUBSCRIBE, m is newer than messages in the Queue, and
// the client would see the state go backwards. Then the result is the oldest held message of the topic. If that message
// cannot serve as a retained message, the result is nil, and m has to follow the held messages.
func (q *Queue[O]) SendsFirst(m *packet.Publish, granted packet.QoS, subID uint32, lsn uint64, now uint32) *packet.Publish {
	if q == nil {
		return m
	}
	updates := q.updates[string(m.Topic())]
	if updates == nil {
		return m
	}
	oldest := updates.oldest()
	first := oldest.message
	hasChanged := updates.retained > 0 || arrivedBefore(first, m)
	if oldest.tail > lsn || !hasChanged {
		return m
	}
	if !oldest.isFor(subID) { // the held messages may be older than the subscription, which would then never get m
		return nil
	}
	_, expired := first.Left(now)
	needsHigherQoS := granted == m.QoS() && first.QoS() > granted
	if expired || needsHigherQoS || !first.Retain() || len(first.Payload()) == 0 {
		return nil
	}
	return first
}

// arrivedBefore reports whether message a has an earlier time of arrival than message b. It compares times rather than
// positions in the Queue, because b may not be in the Queue yet: a message is retained before it is delivered.
func arrivedBefore(a, b *packet.Publish) bool {
	return a.At < b.At || (a.At == b.At && a.Nano < b.Nano)
}
