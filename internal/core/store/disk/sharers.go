package disk

import (
	"math"
	"slices"
)

// sharers counts, for each stored message that several sessions need, the unfinished targets besides the first. So the
// engine knows when the last target of a message finishes. A message with a single target takes no memory here, and any
// other message takes four bytes.
//
// The key is the message's number divided by pageNumbers. The zero value is empty.
type sharers map[uint64]*sharerPage

const pageNumbers = 1 << 12

// sharerPage has the counts for pageNumbers consecutive message numbers.
type sharerPage struct {
	counts []sharerCount // ordered by place; a count that does not fit into one entry continues in the next
	zeros  int           // number of entries whose count is 0
}

type sharerCount struct{ place, n uint16 }

// add notes n further targets of a message. Its number must be higher than the numbers in all earlier calls.
func (s *sharers) add(lsn uint64, n int) {
	if n == 0 {
		return
	}
	if *s == nil {
		*s = sharers{}
	}
	p := (*s)[lsn/pageNumbers]
	if p == nil {
		p = new(sharerPage)
		(*s)[lsn/pageNumbers] = p
	}
	for ; n > 0; n -= math.MaxUint16 {
		p.counts = append(p.counts, sharerCount{uint16(lsn % pageNumbers), uint16(min(n, math.MaxUint16))})
	}
}

// find returns an entry of the message whose count is above 0, or nil if the message has at most one target.
func (s sharers) find(lsn uint64) (*sharerPage, *sharerCount) {
	p := s[lsn/pageNumbers]
	if p == nil {
		return nil, nil
	}
	place := uint16(lsn % pageNumbers)
	i, _ := slices.BinarySearchFunc(p.counts, place, func(c sharerCount, place uint16) int { return int(c.place) - int(place) })
	for ; i < len(p.counts) && p.counts[i].place == place; i++ {
		if p.counts[i].n > 0 {
			return p, &p.counts[i]
		}
	}
	return nil, nil
}

// has reports whether a message has several unfinished targets.
func (s sharers) has(lsn uint64) bool {
	_, c := s.find(lsn)
	return c != nil
}

// remove notes that one target of a message has finished, and reports whether other targets remain.
func (s sharers) remove(lsn uint64) (othersRemain bool) {
	p, c := s.find(lsn)
	if c == nil {
		return false
	}
	c.n--
	if c.n > 0 {
		return true
	}
	p.zeros++
	switch {
	case p.zeros == len(p.counts):
		delete(s, lsn/pageNumbers)
	case 2*p.zeros > len(p.counts):
		p.counts = slices.Clone(slices.DeleteFunc(p.counts, func(c sharerCount) bool { return c.n == 0 }))
		p.zeros = 0
	}
	return true
}
