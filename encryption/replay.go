package encryption

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"slices"
	"time"
)

// replayGuard detects messages that were received before. It remembers the message numbers of each sender. Because a
// broker legitimately repeats retained messages, it also remembers the latest messages on each topic, and accepts a
// retained message until a newer one has replaced it. The guard has no lock of its own.
type replayGuard struct {
	senders map[sender]*seen
	blocks  int // total number of blocks in senders
	topics  map[uint64][]last
	clock   int64 // latest time of a message, in seconds since 1970
}

type sender struct {
	key    uint16
	number uint32
}

// arrived is a message that was received.
type arrived struct {
	sender
	counter  uint64
	topic    uint64 // hash
	retained bool
	at       int64 // in seconds since 1970
}

// last is the newest message of a sender on a topic.
type last struct {
	sender
	counter uint64
	at      int64 // when it was the last one on its topic
	ahead   bool  // it has only come as a retained message, which may have overtaken a queue
}

// Limits of a replayGuard.
const (
	maxSenders = 100_000
	maxTopics  = 100_000
	maxWriters = 8 // senders remembered per topic
	// maxBlocks limits the blocks of 64 numbers that are remembered. Queues keep messages back while newer ones arrive,
	// so many are needed.
	maxBlocks = 1 << 18
	// reorderSeconds is the number of seconds within which messages from different senders all count as the latest on
	// their topic. A broker may deliver such messages in a different order than it retains them.
	reorderSeconds = 60
)

// seen is the set of message numbers received from one sender.
type seen struct {
	blocks map[uint64]uint64 // number/64 -> one bit for each number
	floor  uint64            // blocks before this one are forgotten: their messages count as received
}

// has reports whether a number counts as received.
func (s *seen) has(n uint64) bool { return n/64 < s.floor || s.blocks[n/64]&(1<<(n%64)) != 0 }

func newReplayGuard() *replayGuard {
	return &replayGuard{senders: map[sender]*seen{}, topics: map[uint64][]last{}}
}

// accept reports whether a message is new, and remembers it.
func (x *replayGuard) accept(h header, topic string, retained bool, now time.Time) bool {
	return x.add(arrived{sender{h.key, h.sender}, h.counter, topicHash(topic), retained, now.Unix()})
}

func topicHash(topic string) uint64 {
	sum := sha256.Sum256([]byte(topic))
	return binary.BigEndian.Uint64(sum[:])
}

// add records m and reports whether to accept it. A live message must be new; a retained message may repeat unless it
// is outdated.
func (x *replayGuard) add(m arrived) bool {
	x.clock = max(x.clock, m.at) // a clock that was set back must not change the order
	if m.retained && x.outdated(m) {
		return false
	}
	first := x.addNumber(m.sender, m.counter)
	if !first && !m.retained {
		return false
	}
	m.at = x.clock
	x.setLast(m, first && m.retained)
	return true
}

// outdated reports whether the retained message m has been replaced by a newer message on its topic.
func (x *replayGuard) outdated(m arrived) bool {
	all := x.topics[m.topic]
	i := slices.IndexFunc(all, func(l last) bool { return l.sender == m.sender })
	if i < 0 { // if m was received before, later senders have evicted its sender from the list
		s := x.senders[m.sender]
		return len(all) == maxWriters && s != nil && s.has(m.counter)
	}
	if m.counter > all[i].counter {
		return false
	}
	later := func(l last) bool { return l.at > all[i].at+reorderSeconds }
	return m.counter < all[i].counter || slices.ContainsFunc(all, later)
}

// setLast records m as its sender's latest message on its topic, unless a newer message is known. The parameter ahead
// is true if m has so far arrived only as a retained message.
//
// A newer message can overtake m by arriving as a retained message, while a second copy is still queued behind m. In
// that case setLast marks the newer message as not yet received. The queued copy is then accepted, so the reader ends
// up with the newest value.
func (x *replayGuard) setLast(m arrived, ahead bool) {
	all := x.topics[m.topic]
	for i := range all {
		l := &all[i]
		switch {
		case l.sender != m.sender:
			continue
		case m.counter > l.counter:
			l.counter = m.counter
			l.at = m.at
			l.ahead = ahead
		case m.counter == l.counter:
			l.at = m.at
		case l.ahead:
			l.ahead = false
			if blocks := x.numbersOf(l.sender).blocks; blocks[l.counter/64] != 0 {
				blocks[l.counter/64] &^= 1 << (l.counter % 64)
			}
		}
		return
	}
	if len(all) == maxWriters {
		oldest := slices.Index(all, slices.MinFunc(all, func(a, b last) int { return cmp.Compare(a.at, b.at) }))
		all = slices.Delete(all, oldest, oldest+1)
	}
	if all == nil && len(x.topics) >= maxTopics {
		clear(x.topics) // rather accept a replay than lose a message
	}
	x.topics[m.topic] = append(all, last{m.sender, m.counter, m.at, ahead})
}

// addNumber remembers the number of a message, and reports whether it was new.
func (x *replayGuard) addNumber(from sender, n uint64) bool {
	s := x.numbersOf(from)
	if s.has(n) {
		return false
	}
	old, known := s.blocks[n/64]
	s.blocks[n/64] = old | 1<<(n%64)
	if !known {
		x.blocks++
	}
	if x.blocks > maxBlocks {
		x.forget()
	}
	return true
}

// numbersOf returns the set of message numbers received from a sender, creating the set if necessary.
func (x *replayGuard) numbersOf(from sender) *seen {
	s := x.senders[from]
	if s == nil {
		if len(x.senders) >= maxSenders {
			clear(x.senders)
			x.blocks = 0
		}
		s = &seen{blocks: map[uint64]uint64{}}
		x.senders[from] = s
	}
	return s
}

// forget frees memory by dropping the older half of the message numbers stored for each sender.
func (x *replayGuard) forget() {
	x.blocks = 0
	for _, s := range x.senders {
		all := slices.Sorted(maps.Keys(s.blocks))
		if len(all) == 0 { // only its floor is known
			continue
		}
		s.floor = max(s.floor, all[len(all)/2])
		for _, block := range all[:len(all)/2] {
			delete(s.blocks, block)
		}
		x.blocks += len(s.blocks)
	}
}
