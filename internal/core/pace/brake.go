// Package pace decides how much to slow a publisher down while the queues of its subscribers fill. The package knows no
// sessions: the broker measures the queues, and passes the time in Unix nanoseconds. Start with Watch.
package pace

import (
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// Brake says how much a publisher is slowed down.
type Brake uint8

// The brakes, from the weakest to the strongest.
const (
	NoBrake   Brake = iota
	HoldAcks        // the broker delays the publisher's acknowledgements
	HoldInput       // the broker accepts no more messages from the publisher
)

// The thresholds of a queue, in percent of its limit.
const (
	watchFrom     = store.BacklogFrom // Watch measures the subscriber's rate
	HoldAcksFrom  = 40                // a publisher in a burst gets HoldAcks
	HoldInputFrom = 80                // a publisher in a burst gets HoldInput
	HoldAllFrom   = store.FullFrom    // every publisher gets HoldInput
)

// deadlockAfter is how long a client with a full queue waits for a subscriber that takes no messages.
const deadlockAfter = 2 * time.Second

// Publisher describes the sender of a message.
type Publisher struct {
	InBurst bool // see BurstMeter
	OwnFill int  // how full the publisher's own queue is, in percent
}

// brakeAt returns how much the subscriber's queue f slows the publisher down. The parameter idle is how long the
// subscriber has made no progress.
//
// A publisher is treated more gently if its own queue is filling. It may be answering the messages in that queue, and
// other clients may be waiting for the answers. Its acknowledgements are not withheld, and it may use the reserve of a
// cluster. If it seems to be deadlocked with the subscriber, it is not slowed down at all.
func (p Publisher) brakeAt(f *store.Fill, idle time.Duration) Brake {
	mayBeAnswering := p.OwnFill >= HoldAcksFrom
	level := f.Expected
	if !mayBeAnswering {
		level = max(level, f.WithReserve)
	}
	switch {
	case p.OwnFill >= HoldInputFrom && idle >= deadlockAfter:
		return NoBrake
	case level >= HoldAllFrom, p.InBurst && level >= HoldInputFrom:
		return HoldInput
	case p.InBurst && !mayBeAnswering && f.Percent >= HoldAcksFrom:
		return HoldAcks
	}
	return NoBrake
}

// BurstMeter distinguishes a burst from occasional messages. It is a leaky bucket that counts a publisher's messages
// to filling queues. The zero value is empty.
type BurstMeter struct{ emptyAt atomic.Int64 }

const (
	burstSpacing = int64(100 * time.Millisecond) // messages at this interval are never a burst
	burstLength  = 10 * burstSpacing             // ten messages at once are a burst
)

// InBurst reports whether the publisher is sending a burst.
func (m *BurstMeter) InBurst(now int64) bool { return m.emptyAt.Load()-now >= burstLength }

// Count counts a message.
func (m *BurstMeter) Count(now int64) {
	emptyAt := max(m.emptyAt.Load(), now) + burstSpacing
	m.emptyAt.Store(min(emptyAt, now+2*burstLength))
}

// Waited records that the publisher had to wait, so that the wait does not count as the end of a burst.
func (m *BurstMeter) Waited(now int64) {
	if m.InBurst(now) {
		m.emptyAt.Store(now + 2*burstLength)
	}
}
