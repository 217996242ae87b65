package disk

import (
	"encoding/binary"
	"slices"
	"sort"

	"github.com/cockroachdb/pebble/v2"
)

// A message that expires, moves or is withdrawn behind the front of a queue leaves a gap. A queue may have millions of
// gaps, and its cursor is written whenever a message finishes. So the gaps have records of their own, which are written
// only when a gap arises.
//
// A record lists everything that is finished in one page of message numbers. Its first range reaches back to the
// previous unfinished message, so the pages in between need no record. Callers hold the engine's lock.

// gapPage is how many message numbers a page has. It is part of the format.
const gapPage = 1 << 12

// gaps lists pages of one queue, in ascending order. The gaps themselves take no memory, because the backlog implies
// them.
type gaps struct {
	stored []uint64 // the pages that have a record
	stale  []uint64 // the pages with a gap that no record has yet
}

func gapKey(sid, page uint64) []byte { return binary.BigEndian.AppendUint64(sidKey('g', sid), page) }

const gapKeySize = 17

// ensureGaps returns the queue's entry in Engine.gaps, and creates it if necessary.
func (q *queue) ensureGaps() *gaps {
	if q.has&hasGaps == 0 {
		if q.e.gaps == nil {
			q.e.gaps = map[*queue]*gaps{}
		}
		q.has |= hasGaps
		q.e.gaps[q] = new(gaps)
	}
	return q.e.gaps[q]
}

// noteGap makes sure that a record covers the finished message lsn when the cursor is next written.
func (q *queue) noteGap(lsn uint64) {
	g := q.ensureGaps()
	if i, found := slices.BinarySearch(g.stale, lsn/gapPage); !found {
		g.stale = slices.Insert(g.stale, i, lsn/gapPage)
	}
}

// saveGaps updates the records of the queue's gaps. The batch must also get the cursor.
func (q *queue) saveGaps(b *pebble.Batch) {
	if q.has&hasGaps == 0 {
		return
	}
	floor := q.floor()
	if floor > q.last {
		q.deleteGaps(b)
		return
	}
	g := q.e.gaps[q]
	next := floor / gapPage
	q.deletePages(b, 0, next)
	for _, page := range g.stale {
		if page >= next {
			next = q.savePage(b, page) + 1
		}
	}
	g.stale = nil
	if len(g.stored) == 0 {
		q.deleteGaps(b)
	}
}

// savePage writes the record that covers a page, and returns the page of that record. That is a later one if the given
// page has no unfinished message.
func (q *queue) savePage(b *pebble.Batch, page uint64) uint64 {
	previous, next := q.unfinishedAround(page * gapPage)
	page = next / gapPage
	end := min((page+1)*gapPage, q.last+1)
	var unfinished []uint64
	q.eachUnfinished(next, end, func(r ref) { unfinished = append(unfinished, r.lsn) })
	slices.Sort(unfinished)
	q.deletePages(b, previous/gapPage+1, page)

	record := []byte{0} // it is encoded like a cursor that begins at 0
	encoded := uint64(0)
	for _, lsn := range append(unfinished, end) {
		if lsn > previous+1 {
			record = appendSpan(record, encoded, span{previous + 1, lsn - 1})
			encoded = lsn - 1
		}
		previous = lsn
	}
	b.Set(gapKey(q.sid, page), record, nil)
	g := q.e.gaps[q]
	if i, found := slices.BinarySearch(g.stored, page); !found {
		g.stored = slices.Insert(g.stored, i, page)
	}
	return page
}

// unfinishedAround returns the last unfinished message below lsn, or else the number before the floor. It also returns
// the first one from lsn on, or else the last message that was queued.
func (q *queue) unfinishedAround(lsn uint64) (previous, next uint64) {
	previous = q.floor() - 1
	next = q.last
	if b := q.wait.Load(); b != nil {
		p := b.seek(lsn)
		if p.left < b.n {
			previous = p.lsn
		}
		if p.left > 0 {
			next = p.next().lsn
		}
	}
	if q.w == nil {
		return previous, next
	}
	for _, x := range q.w.handedOut[q.w.begin:] {
		switch {
		case x.done:
		case x.lsn < lsn:
			previous = max(previous, x.lsn)
		default:
			next = min(next, x.lsn)
		}
	}
	return previous, next
}

// deletePages deletes the records of the pages that are at least first, and below end.
func (q *queue) deletePages(b *pebble.Batch, first, end uint64) {
	g := q.e.gaps[q]
	i, _ := slices.BinarySearch(g.stored, first)
	k := i
	for ; k < len(g.stored) && g.stored[k] < end; k++ {
		b.Delete(gapKey(q.sid, g.stored[k]), nil)
	}
	g.stored = slices.Delete(g.stored, i, k)
}

// deleteGaps deletes all records of the queue's gaps. b is nil if the engine has failed.
func (q *queue) deleteGaps(b *pebble.Batch) {
	if q.has&hasGaps == 0 {
		return
	}
	if b != nil {
		q.deletePages(b, 0, q.last/gapPage+1)
	}
	q.has &^= hasGaps
	delete(q.e.gaps, q)
}

// finishedSet holds the stored ranges that a session has finished beyond its floor. It keeps the records of the gaps
// encoded, and is fastest if it is asked in ascending order.
type finishedSet struct {
	inCursor []span
	pages    []uint64
	records  [][]byte // of pages
	last     uint64   // the highest number in the set

	decodedPage uint64
	decoded     []span
}

func (s *finishedSet) setCursor(beyond []span) {
	s.inCursor = beyond
	s.extendTo(beyond)
}

// addRecord adds a record of gaps. The keys must come in ascending order.
func (s *finishedSet) addRecord(key, v []byte) error {
	_, ranges, err := parseCursor(v)
	if err != nil || len(key) != gapKeySize {
		return errShort
	}
	s.decodedPage = binary.BigEndian.Uint64(key[9:])
	s.decoded = ranges
	s.pages = append(s.pages, s.decodedPage)
	s.records = append(s.records, slices.Clone(v))
	s.extendTo(ranges)
	return nil
}

func (s *finishedSet) extendTo(ranges []span) {
	if len(ranges) > 0 {
		s.last = max(s.last, ranges[len(ranges)-1].last)
	}
}

// has reports whether the message lsn is in the set.
func (s *finishedSet) has(lsn uint64) bool {
	if covers(s.inCursor, lsn) {
		return true
	}
	i, _ := slices.BinarySearch(s.pages, lsn/gapPage)
	if i == len(s.pages) {
		return false
	}
	if s.pages[i] != s.decodedPage {
		s.decodedPage = s.pages[i]
		_, s.decoded, _ = parseCursor(s.records[i]) // addRecord has checked it
	}
	return covers(s.decoded, lsn)
}

// covers reports whether one of the ranges, which are in ascending order, contains lsn.
func covers(ranges []span, lsn uint64) bool {
	i := sort.Search(len(ranges), func(i int) bool { return ranges[i].last >= lsn })
	return i < len(ranges) && ranges[i].first <= lsn
}
