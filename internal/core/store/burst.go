package store

import (
	"github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/packet"
)

// Grower is implemented by a Session whose queue may exceed its limits by using the burst room, the spare capacity that
// all queues share. A single broker calls Grows when it chooses which member of a shared subscription gets a message.
type Grower interface {
	// Grows reports whether the queue, when full, would still accept m by using the burst room.
	Grows(m *packet.Publish) bool
}

// Remainder is implemented by a Session whose queue can be kept after the session has given up its client identifier.
type Remainder interface {
	// SetAside, called after Leave, frees the session's client identifier if many of its messages belong to shared
	// subscriptions. It reports whether it freed the identifier; if so, it calls c, which may be nil, after the commit.
	// The queue stays until End. After a restart, the queue belongs to an expired session.
	SetAside(c Completer) bool
}

// ExcessOf returns how much of a client's stored queue exceeds the limits l and so uses the burst room, the spare
// capacity that all queues share. messages and bytes are the size of the queue.
func ExcessOf(l *session.Limits, clientID string, messages, bytes int) session.Amount {
	if !l.Outgrown(messages, bytes) || !session.UsesBurstRoom(clientID) {
		return session.Amount{}
	}
	return l.Excess(messages, bytes)
}

// QueueLevel describes how full a stored queue is.
type QueueLevel struct {
	ClientID  string
	Connected bool
	Messages  int
	Bytes     int
	Capacity  int64 // see session.Limits.Capacity; 0 for an empty queue
}

// Gauge is implemented by an Engine that can list its nearly full queues.
type Gauge interface {
	// NearlyFull returns the queues that are nearly full; see session.NearlyFull. It visits every session.
	NearlyFull() []QueueLevel
	// LevelOf returns the level of a client's queue, or the zero value if it has no stored session.
	LevelOf(clientID string) QueueLevel
}

// Bounded is implemented by a Session that knows how full its queue is.
type Bounded interface {
	Level() QueueLevel
}

// LevelOf returns the level of a queue. For the arguments, see session.Limits.Capacity.
func LevelOf(clientID string, l *session.Limits, q session.Queue, o session.Offer, all session.Amount) QueueLevel {
	level := QueueLevel{ClientID: clientID, Connected: !o.Absent}
	level.Messages, level.Bytes = q.Fill()
	if level.Messages > 0 {
		level.Capacity = l.Capacity(q, o, all)
	}
	return level
}

// AppendIfNearlyFull appends the level of a queue if it is nearly full.
func AppendIfNearlyFull(levels []QueueLevel, level QueueLevel) []QueueLevel {
	if !session.NearlyFull(level.Messages, level.Capacity) {
		return levels
	}
	return append(levels, level)
}
