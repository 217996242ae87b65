package load

import (
	"cmp"
	"slices"
)

// verdict classifies a message in its stream.
type verdict uint8

const (
	inOrder verdict = iota // new, and no later message has arrived yet
	late                   // new, but later messages arrived first
	again                  // a duplicate
)

// sequence tracks the messages of one stream, which are numbered from 0, at a receiver.
type sequence struct {
	next      uint64 // higher than every received number
	gaps      []span // missing numbers below next, ascending
	forgotten uint64 // missing numbers for which gaps has no room
}

// span is the half-open range [from, to) of sequence numbers.
type span struct{ from, to uint64 }

// maxGaps limits how many gaps in a stream's sequence numbers are remembered. When there are more, the older half of
// the gaps is forgotten, and their messages count as lost.
const maxGaps = 1 << 12

// see records and classifies the arrival of message n. If the message opens a new gap in the sequence, the second
// result is the number of messages in that gap.
func (s *sequence) see(n uint64) (v verdict, skipped uint64) {
	if n >= s.next {
		skipped = n - s.next
		if skipped > 0 {
			s.gaps = append(s.gaps, span{s.next, n})
			s.bound()
		}
		s.next = n + 1
		return inOrder, skipped
	}
	i, found := slices.BinarySearchFunc(s.gaps, n, func(g span, n uint64) int {
		if g.from <= n && n < g.to {
			return 0
		}
		return cmp.Compare(g.from, n)
	})
	if !found {
		return again, 0
	}
	g := s.gaps[i]
	switch {
	case g.from+1 == g.to:
		s.gaps = slices.Delete(s.gaps, i, i+1)
	case n == g.from:
		s.gaps[i].from++
	case n == g.to-1:
		s.gaps[i].to--
	default:
		s.gaps[i].to = n
		s.gaps = slices.Insert(s.gaps, i+1, span{n + 1, g.to})
		s.bound()
	}
	return late, 0
}

func (s *sequence) bound() {
	if len(s.gaps) <= maxGaps {
		return
	}
	old := s.gaps[:maxGaps/2]
	s.forgotten += missing(old)
	s.gaps = slices.Delete(s.gaps, 0, len(old))
}

// lost returns how many messages have not arrived, given the total number sent.
func (s *sequence) lost(sent uint64) uint64 {
	n := s.forgotten + missing(s.gaps)
	if sent > s.next {
		n += sent - s.next
	}
	return n
}

func missing(gaps []span) (n uint64) {
	for _, g := range gaps {
		n += g.to - g.from
	}
	return n
}
