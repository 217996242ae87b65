// Package watch keeps a table of topics with their last values and draws it: the model in table.go, the lines in
// render.go, and what redraws them in place on a terminal in screen.go. It takes the time and the size of the screen
// from its caller, and writes to buffers only.
//
// Start with Table.
package watch

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"
)

// Limits on the size of a table row, in bytes.
const (
	maxTopic = 4096 // a longer topic gets no row, and is only counted
	maxValue = 1024 // bytes of the payload
)

// Table contains the last message of each topic. It must not be used concurrently.
type Table struct {
	begun  time.Time
	limit  int
	rows   map[string]*row
	count  uint64 // of all messages
	rate   window
	others uint64 // messages of topics that have no row
}

type row struct {
	topic string
	value []byte // the first bytes of the payload
	long  bool   // there are more
	last  time.Time
	count uint64
	rate  window
}

// New returns a table for the given number of topics.
func New(topics int, now time.Time) *Table {
	return &Table{begun: now, limit: topics, rows: map[string]*row{}}
}

// Add adds a message that arrived at the given time. The payload is copied.
func (t *Table) Add(topic string, payload []byte, then time.Time) {
	second := t.second(then)
	t.count++
	t.rate.add(second)
	r := t.rows[topic]
	if r == nil {
		if len(t.rows) >= t.limit || len(topic) > maxTopic {
			t.others++
			return
		}
		r = &row{topic: topic}
		t.rows[topic] = r
	}
	r.value = append(r.value[:0], payload[:min(len(payload), maxValue)]...)
	r.long = len(payload) > maxValue
	r.last = then
	r.count++
	r.rate.add(second)
}

// second returns the age of the table in seconds.
func (t *Table) second(now time.Time) int64 {
	return max(int64(now.Sub(t.begun)/time.Second), 0)
}

// perSecond returns the average number of events per second in w. If the table is younger than the window's length, it
// averages over the table's age instead.
func (t *Table) perSecond(w window, now time.Time) float64 {
	age := now.Sub(t.begun)
	span := min(age, (windowSeconds-1)*time.Second+age%time.Second)
	return float64(w.sum(t.second(now))) / max(span.Seconds(), 1)
}

// Order is the sort order of rows.
type Order uint8

// The orders.
const (
	ByTopic Order = iota
	ByRate        // the busiest first, then by topic
)

func (t *Table) sorted(o Order, now time.Time) []*row {
	return slices.SortedFunc(maps.Values(t.rows), func(a, b *row) int {
		if o == ByRate {
			if c := cmp.Compare(t.perSecond(b.rate, now), t.perSecond(a.rate, now)); c != 0 {
				return c
			}
		}
		return strings.Compare(a.topic, b.topic)
	})
}

// windowSeconds is the period for computing rates.
const windowSeconds = 10

// window counts the events of the last windowSeconds seconds.
type window struct {
	slots [windowSeconds]uint32
	last  int64 // the second of the newest slot
}

func (w *window) add(second int64) {
	second = max(second, w.last) // times of packets may be out of order
	for s := max(w.last+1, second-windowSeconds+1); s <= second; s++ {
		w.slots[s%windowSeconds] = 0
	}
	w.last = second
	w.slots[second%windowSeconds]++
}

// sum returns the number of events in the window that ends with the given second.
func (w *window) sum(second int64) (n uint64) {
	for s := max(second-windowSeconds+1, w.last-windowSeconds+1, 0); s <= w.last; s++ {
		n += uint64(w.slots[s%windowSeconds])
	}
	return n
}
