package disk

import (
	"math"
	"slices"
)

// counts holds a number for each stored message. The number 0 takes no memory, and any other number takes four bytes
// for each 65,535.
//
// The key is the message's number divided by pageNumbers. The zero value is empty.
type counts map[uint64]*countPage

const pageNumbers = 1 << 12

// countPage has the counts for pageNumbers consecutive message numbers.
type countPage struct {
	entries []countEntry // ordered by place; a count that does not fit into one entry continues in the next
	zeros   int          // number of entries whose count is 0
}

type countEntry struct{ place, n uint16 }

// add notes the count of a message. Its number must be higher than the numbers in all earlier calls.
func (s *counts) add(lsn uint64, n int) {
	if n == 0 {
		return
	}
	if *s == nil {
		*s = counts{}
	}
	p := (*s)[lsn/pageNumbers]
	if p == nil {
		p = new(countPage)
		(*s)[lsn/pageNumbers] = p
	}
	for ; n > 0; n -= math.MaxUint16 {
		p.entries = append(p.entries, countEntry{uint16(lsn % pageNumbers), uint16(min(n, math.MaxUint16))})
	}
}

// find returns the entries of a message, and their page.
func (s counts) find(lsn uint64) (*countPage, []countEntry) {
	p := s[lsn/pageNumbers]
	if p == nil {
		return nil, nil
	}
	place := uint16(lsn % pageNumbers)
	first, _ := slices.BinarySearchFunc(p.entries, place, func(c countEntry, place uint16) int { return int(c.place) - int(place) })
	end := first
	for end < len(p.entries) && p.entries[end].place == place {
		end++
	}
	return p, p.entries[first:end]
}

// of returns the count of a message.
func (s counts) of(lsn uint64) (n int) {
	_, entries := s.find(lsn)
	for _, c := range entries {
		n += int(c.n)
	}
	return n
}

// take lowers the count of a message by most, or else to 0. It returns the difference.
func (s counts) take(lsn uint64, most int) (taken int) {
	p, entries := s.find(lsn)
	for i := range entries {
		c := &entries[i]
		n := min(int(c.n), most-taken)
		c.n -= uint16(n)
		taken += n
		if n > 0 && c.n == 0 {
			p.zeros++
		}
	}
	switch {
	case taken == 0:
	case p.zeros == len(p.entries):
		delete(s, lsn/pageNumbers)
	case 2*p.zeros > len(p.entries):
		p.entries = slices.Clone(slices.DeleteFunc(p.entries, func(c countEntry) bool { return c.n == 0 }))
		p.zeros = 0
	}
	return taken
}
