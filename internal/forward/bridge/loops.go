package bridge

import (
	"hash/crc32"
	"slices"
	"strconv"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

const (
	// viaProperty is the user property with a mark. Each crossing adds one.
	viaProperty = "myelin-via"
	maxMarks    = 16
	// memory is how long an echo is expected, and the period in which repeats count.
	memory     = 10 * time.Second
	maxRepeats = 100
)

// digest is the part of a mark that stands for the payload.
func digest(payload []byte) uint64 {
	return uint64(crc32.ChecksumIEEE(payload))<<32 | uint64(crc32.Checksum(payload, crc32.MakeTable(crc32.Castagnoli)))
}

// mark stands for a message in a broker. Other releases compare it with theirs, so it must not change.
func mark(digest uint64, name, brokerID string) uint64 {
	const basis, prime = 0xcbf29ce484222325, 0x100000001b3 // of FNV-1a
	h := digest ^ basis
	for _, s := range [...]string{name, "\x00", brokerID} {
		for i := range len(s) {
			h = (h ^ uint64(s[i])) * prime
		}
	}
	return h
}

func isMark(u packet.UserProperty) bool { return u.Key == viaProperty }

// circles reports whether a message has one of two marks, or too many.
func circles(properties []packet.UserProperty, here, there uint64) bool {
	marks := 0
	for _, u := range properties {
		if !isMark(u) {
			continue
		}
		h, _ := strconv.ParseUint(u.Value, 16, 64)
		marks++
		if h == here || h == there || marks == maxMarks {
			return true
		}
	}
	return false
}

// echoes has the times at which messages were sent that a far end without No Local will return.
type echoes map[uint64][]time.Time

// take reports whether a message is such an echo, and forgets one.
func (e echoes) take(h uint64) bool {
	sent := e[h]
	if len(sent) > 0 {
		e[h] = sent[1:]
	}
	return len(sent) > 0
}

func (e echoes) expire(now time.Time) {
	for h, sent := range e {
		if e[h] = slices.DeleteFunc(sent, func(at time.Time) bool { return now.Sub(at) > memory }); len(e[h]) == 0 {
			delete(e, h)
		}
	}
}

// repeats counts equal messages where no mark can end a loop.
type repeats struct {
	since  time.Time
	counts map[uint64]int
}

// suspicious counts a message, and returns true when that one reaches the limit.
func (r *repeats) suspicious(h uint64, now time.Time) bool {
	const maxCounted = 4096
	if now.Sub(r.since) > memory {
		r.since = now
		r.counts = map[uint64]int{}
	}
	n, known := r.counts[h]
	if known || len(r.counts) < maxCounted {
		r.counts[h] = n + 1
	}
	return n+1 == maxRepeats
}
