package session

import "container/heap"

// Deadlines is a priority queue that holds at most one deadline per session. The zero value is empty.
type Deadlines[S comparable] struct {
	heap      deadlineHeap[S]
	bySession map[S]*deadline[S]
}

type deadline[S comparable] struct {
	at    int64
	s     S
	place int // in the heap
}

// keptDeadlines is the capacity that an empty heap may keep.
const keptDeadlines = 1024

// Set sets the deadline of a session, and reports whether it is now the earliest of all deadlines.
func (d *Deadlines[S]) Set(s S, at int64) (first bool) {
	if d.bySession == nil {
		d.bySession = map[S]*deadline[S]{}
	}
	if x := d.bySession[s]; x != nil {
		x.at = at
		heap.Fix(&d.heap, x.place)
	} else {
		d.bySession[s] = &deadline[S]{at: at, s: s, place: len(d.heap)}
		heap.Push(&d.heap, d.bySession[s])
	}
	return d.heap[0].s == s
}

// Remove removes the time of a session, if it has one.
func (d *Deadlines[S]) Remove(s S) {
	if x := d.bySession[s]; x != nil {
		heap.Remove(&d.heap, x.place)
		delete(d.bySession, s)
	}
	if len(d.heap) == 0 && cap(d.heap) > keptDeadlines { // maps do not shrink
		*d = Deadlines[S]{}
	}
}

// First returns the session with the earliest time, or zero values.
func (d *Deadlines[S]) First() (s S, at int64) {
	if len(d.heap) == 0 {
		return s, 0
	}
	return d.heap[0].s, d.heap[0].at
}

// deadlineHeap implements heap.Interface.
type deadlineHeap[S comparable] []*deadline[S]

func (h deadlineHeap[S]) Len() int           { return len(h) }
func (h deadlineHeap[S]) Less(i, j int) bool { return h[i].at < h[j].at }
func (h *deadlineHeap[S]) Push(x any)        { *h = append(*h, x.(*deadline[S])) }

func (h deadlineHeap[S]) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].place = i
	h[j].place = j
}

func (h *deadlineHeap[S]) Pop() any {
	last := len(*h) - 1
	x := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return x
}
