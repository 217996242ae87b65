package session

import (
	"math"

	"github.com/myelin-mqtt/myelin/packet"
)

// This file decides what a full queue does, for the queues in memory and for those of all stores.

// Policy decides what happens to a message for a session whose queue is full.
type Policy uint8

// The policies of a full queue.
const (
	// DropOldest drops the oldest messages in the queue to make room.
	DropOldest Policy = iota
	// DropNew drops the new message.
	DropNew
	// Refuse refuses the message with reason code 0x97. For a client that is connected but slow it works like DropNew.
	Refuse
)

// Limits are the limits for one session's queue, and for all stored queues together.
type Limits struct {
	Messages int // 0: no limit
	Bytes    int // topics and payloads; 0: no limit
	Policy   Policy
	Growth   Growth
	// TotalMessages and TotalBytes are for all stored sessions together. 0: no limit.
	TotalMessages, TotalBytes int64
}

// Full reports whether a queue with n messages of have bytes has no room for another one of size bytes.
func (l *Limits) Full(n, have, size int) bool {
	return (l.Messages > 0 && n >= l.Messages) || (l.Bytes > 0 && n > 0 && have > l.Bytes-size)
}

// Percent returns how full such a queue is with the message, up to 100. An empty queue takes any message.
func (l *Limits) Percent(n, have, size int) int {
	var percent int64
	if l.Messages > 0 {
		percent = 100 * int64(n) / int64(l.Messages)
	}
	if l.Bytes > 0 && n > 0 {
		percent = max(percent, 100*(int64(have)+int64(size))/int64(l.Bytes))
	}
	return int(min(percent, 100))
}

// Over is Full for all sessions together.
func (l *Limits) Over(n, have int64, size int) bool {
	return (l.TotalMessages > 0 && n >= l.TotalMessages) || (l.TotalBytes > 0 && n > 0 && have+int64(size) > l.TotalBytes)
}

// Spare reports whether the broker may add a message that can also wait elsewhere: a retained one, or one from the
// queue of an absent member. They leave half of the queue to new messages.
func (l *Limits) Spare(n, have, size int) bool {
	return n == 0 || (!l.Full(2*n+1, have, size) && (l.Bytes <= 0 || have <= l.Bytes/2-size))
}

// Kind says how much a queue owes to a message.
type Kind uint8

// The kinds of messages.
const (
	// Unanswered is a message whose publisher cannot be refused, such as one with QoS 0.
	Unanswered Kind = iota
	// Refusable is a message whose publisher waits for an answer, and can send it again. The caller asks Refuses for
	// all its queues first.
	Refusable
	// Irreplaceable is a will, or a message that another member of a shared subscription has left behind. No client
	// can send it again, so it may fill a queue to twice its limits.
	Irreplaceable
)

// Offer is a message for one queue.
type Offer struct {
	Size   int
	Free   Room       // the free part of the burst room
	QoS    packet.QoS // with which the client gets the message
	Kind   Kind
	Absent bool // the client is not connected
	// MaxQueued is above 0 for a forward. It takes the place of the limits for one queue, and the forward counts as
	// Absent.
	MaxQueued int64
	AllFull   bool // the result of Limits.AllFull
	// History is set for the forward of the history. It refuses no message, but drops the new ones when it is full, and
	// it is no part of all queues together.
	History bool
}

// Queue is the queue of one session.
type Queue interface {
	// Fill returns the number of its messages and their bytes.
	Fill() (messages, bytes int)
	// DropExpired removes the messages that have expired. It is cheap if there are none.
	DropExpired()
	// DropOldest removes the first message. The queue is not empty.
	DropOldest()
	// OldestQoS returns the QoS with which the client gets the first message. The queue is not empty.
	OldestQoS() packet.QoS
	// Attended reports whether the queue belongs to a client that is connected, or is within its Grace.
	Attended() bool
}

// Queues are all queues of a store.
type Queues interface {
	// Fill returns the number of their messages and their bytes.
	Fill() (messages, bytes int64)
	// Excess returns the part of Fill that lies in the burst room.
	Excess() Amount
	// DropExpired is like Queue.DropExpired.
	DropExpired()
	// DropOldest removes the first message of one of the largest queues. Queues with an excess count as the largest.
	// It returns false if it finds none.
	DropOldest() bool
}

// of returns the limits for a kind of message.
func (l *Limits) of(kind Kind) Limits {
	if kind != Irreplaceable {
		return *l
	}
	twice := func(n int) int { return max(n, 2*n) } // it may overflow on a machine with 32 bits
	return Limits{twice(l.Messages), twice(l.Bytes), l.Policy, l.Growth, 2 * l.TotalMessages, 2 * l.TotalBytes}
}

// own returns the limits for the queue of an offer, and completes the offer.
func (l *Limits) own(o *Offer) *Limits {
	if o.MaxQueued == 0 {
		return l
	}
	policy := l.Policy
	if o.History {
		policy = DropNew
		o.AllFull = false
	}
	o.Absent = true
	return &Limits{0, int(min(o.MaxQueued, math.MaxInt)), policy, Growth{}, l.TotalMessages, l.TotalBytes}
}

// AllFull reports whether all queues together have no room for a message, even without their expired messages and
// their excess, which Trim removes.
func (l *Limits) AllFull(all Queues, size int, kind Kind) bool {
	if n, bytes := all.Fill(); !l.Over(n, bytes, size) {
		return false
	}
	all.DropExpired()
	n, bytes := all.Fill()
	limits := l.of(kind)
	excess := all.Excess()
	return limits.Over(n-excess.Messages, bytes-excess.Bytes, size)
}

// noRoom reports whether a queue has no room for a message, even without its expired messages.
func (l *Limits) noRoom(q Queue, o *Offer) bool {
	if n, bytes := q.Fill(); !l.Full(n, bytes, o.Size) || l.Grows(q, o) {
		return false
	}
	q.DropExpired()
	n, bytes := q.Fill()
	limits := l.of(o.Kind)
	return limits.Full(n, bytes, o.Size) && !l.Grows(q, o)
}

// HasRoom reports whether a queue has room for a message as it is.
func (l *Limits) HasRoom(q Queue, o Offer) bool {
	n, bytes := q.Fill()
	l = l.own(&o)
	return !l.Full(n, bytes, o.Size) || l.Grows(q, &o)
}

// MayRefuse reports whether Refuses has to be asked for a kind of message.
func (l *Limits) MayRefuse(kind Kind) bool { return l.Policy == Refuse && kind == Refusable }

// Refuses reports whether the publisher of a message is refused because of a queue, so that no session gets it. total
// means that the cause is the limit for all queues together. A connected client is merely slow, and refuses nothing.
func (l *Limits) Refuses(q Queue, o Offer) (refused, total bool) {
	switch l = l.own(&o); {
	case !l.MayRefuse(o.Kind) || !o.Absent:
		return false, false
	case l.noRoom(q, &o):
		return true, false
	}
	return o.AllFull, o.AllFull
}

// Admit makes room for a message, and reports whether the queue takes it. A message displaces no more than it needs,
// even if the queue is above its limits. The caller calls Trim when it has queued the message.
func (l *Limits) Admit(q Queue, o Offer) bool {
	switch l = l.own(&o); {
	case o.Absent && l.MayRefuse(o.Kind): // it was not refused, but other messages may have been faster
		return true
	case l.Policy != DropOldest:
		return !l.noRoom(q, &o) && !(o.Absent && o.AllFull)
	case l.noRoom(q, &o):
		if l.wouldDisplaceBurst(q, &o) {
			return false
		}
		limits := l.of(o.Kind)
		n, bytes := q.Fill()
		if limits.Messages > 0 {
			limits.Messages = max(limits.Messages, n)
		}
		if limits.Bytes > 0 {
			limits.Bytes = max(limits.Bytes, bytes)
		}
		for ; n > 0 && limits.Full(n, bytes, o.Size); n, bytes = q.Fill() {
			q.DropOldest()
		}
	}
	return true
}

// Trim drops messages of the largest queues until all together are within their limits. Unless the policy is
// DropOldest, it only removes their excess.
func (l *Limits) Trim(all Queues) {
	exceeded := func() bool {
		if l.Policy != DropOldest && all.Excess().Messages == 0 {
			return false
		}
		n, bytes := all.Fill()
		return n > 1 && l.Over(n-1, bytes, 0)
	}
	if !exceeded() {
		return
	}
	all.DropExpired()
	for exceeded() && all.DropOldest() {
	}
}
