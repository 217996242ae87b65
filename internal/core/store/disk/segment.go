package disk

import (
	"math"
	"slices"
	"sort"

	"github.com/myelin-mqtt/myelin/internal/core/session"
)

// segment is a range of message numbers. Its messages are deleted together, once no session needs any of them.
type segment struct {
	first, end uint64 // its numbers are first <= n < end; end is 0 while it grows
	live       int64  // number of unfinished targets, including those in the open group
	bytes      int64  // what its sealed groups take on the disk, see storedSize
	needed     int64  // what they would take without the finished messages and targets
}

// A segment ends after segSize messages (see Options.SegmentMessages) or segBytes of them.
const (
	segSize  = 4096
	segBytes = 16 << 20
)

// targetSize is about how many bytes a target takes in the record of its group.
const targetSize = 8

// storedSize returns about how many bytes a message takes on the disk, together with a number of its targets.
func storedSize(size uint32, targets int) int64 {
	return int64(size) + session.DiskOverhead + int64(targets)*targetSize
}

// full reports whether the segment has reached its limit, which is either the given count of messages or segBytes. The
// parameter next is the number that the next message will get.
func (s *segment) full(next uint64, messages int) bool {
	return next-s.first >= uint64(messages) || s.bytes >= segBytes
}

// countMessage adds a stored message to its segment. The message's record lists a number of targets, of which live are
// unfinished. Messages must be counted in the order of their numbers. The caller holds mu.
func (e *Engine) countMessage(s *segment, lsn uint64, size uint32, targets, live int) {
	s.bytes += storedSize(size, targets)
	if live > 0 {
		s.needed += storedSize(size, live)
		e.sharers.add(lsn, live-1)
	}
}

// countProperties adds the MQTT 5 properties of a message to its segment, in addition to countMessage. The caller holds
// mu.
func (e *Engine) countProperties(s *segment, lsn uint64, size int, needed bool) {
	s.bytes += int64(size)
	if needed {
		s.needed += int64(size)
		e.properties.add(lsn, size)
	}
}

// bytesOfTarget returns by how much the needed bytes shrink when one target of a stored message finishes.
// The caller holds mu.
func (e *Engine) bytesOfTarget(r ref) int64 {
	if e.sharers.of(r.lsn) > 0 {
		return targetSize
	}
	return storedSize(r.size, 1) + int64(e.properties.of(r.lsn))
}

// leaveSegment removes a finished target from the counters of its segment. The caller holds mu.
func (e *Engine) leaveSegment(r *ref) {
	i := e.segmentIndex(r.lsn)
	if i < 0 {
		return
	}
	s := e.segments[i]
	switch {
	case r.lsn >= e.open.first: // only sealed groups are counted
	case e.sharers.take(r.lsn, 1) > 0:
		s.needed -= targetSize
	default:
		s.needed -= storedSize(r.size, 1) + int64(e.properties.take(r.lsn, math.MaxInt))
	}
	s.live--
	if s.live == 0 && s.end != 0 {
		e.discardSegment(s)
	}
}

// endLastSegment ends the last segment early, and moves the open group to a new one. The caller holds mu.
func (e *Engine) endLastSegment() {
	g := e.open
	moved := int64(0)
	for i := range g.entries {
		moved += int64(g.entries[i].live)
	}
	g.segment.live -= moved
	e.closeSegment(g.segment, g.first)
	g.segment = e.openSegment(g.first)
	g.segment.live = moved
}

// openSegment returns the segment for a new group, given the number of the group's first message. The caller holds mu.
func (e *Engine) openSegment(first uint64) *segment {
	if n := len(e.segments); n > 0 {
		s := e.segments[n-1]
		if s.end == 0 && !s.full(first, e.o.SegmentMessages) {
			return s
		}
		if s.end == 0 {
			e.closeSegment(s, first)
		}
	}
	s := &segment{first: first}
	e.segments = append(e.segments, s)
	return s
}

func (e *Engine) closeSegment(s *segment, end uint64) {
	s.end = end
	if s.live == 0 {
		e.discardSegment(s)
	}
}

// discardSegment schedules an unused segment for deletion. The caller holds mu.
func (e *Engine) discardSegment(s *segment) {
	e.dead = append(e.dead, s)
	if i := e.segmentIndex(s.first); i < len(e.segments) && e.segments[i] == s {
		e.segments = slices.Delete(e.segments, i, i+1)
	}
}

// segmentIndex returns the index of the segment that contains a message, or -1.
func (e *Engine) segmentIndex(lsn uint64) int {
	n := len(e.segments)
	if n > 0 && e.segments[n-1].first <= lsn {
		return n - 1
	}
	return sort.Search(n, func(i int) bool { return e.segments[i].first > lsn }) - 1
}
