// Package reserve limits the memory for large packets of all clients together. Packets covers a packet while it
// arrives, Messages covers it until the store has written it, and Reads covers its way back from the disk. Callers pass
// the time in nanoseconds.
package reserve

import (
	"math"
	"sync"
	"time"
)

// Client is a connection that may have to wait for memory.
type Client interface {
	comparable
	// MemoryFree tells a waiting client to continue. It is called under a lock, and must return immediately.
	MemoryFree()
}

// slowAfter is how long a client must have waited for memory before the slowest sender has to give up its reservation;
// see Slowest.
const slowAfter = int64(10 * time.Second)

// Packets reserves memory for packets that have arrived in part. The zero value is ready for concurrent use.
//
// Each client has at most one packet. Clients get memory in the order of their requests. The reserved memory stays
// within the budget, except that a single packet of any size gets memory when no other packet has any.
type Packets[C Client] struct {
	mu       sync.Mutex
	used     int64 // the sum of the sizes in arriving
	arriving map[C]partial[C]
	waiting  []partial[C]
}

// partial is a packet that has arrived in part.
type partial[C Client] struct {
	client   C
	size     int
	received int
	since    int64 // when the packet got its memory, or began to wait for it
}

// Reserve reserves size bytes for the packet of c, or records the progress of a packet that already has its memory. If
// Reserve returns false, c has to wait for MemoryFree.
func (r *Packets[C]) Reserve(c C, size, received int, budget, now int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p, ok := r.arriving[c]; ok {
		p.received = received
		r.arriving[c] = p
		return true
	}
	p := partial[C]{client: c, size: size, received: received, since: now}
	if len(r.waiting) == 0 && r.fits(size, budget) {
		r.admit(p, now)
		return true
	}
	r.waiting = append(r.waiting, p)
	return false
}

func (r *Packets[C]) fits(size int, budget int64) bool {
	return r.used == 0 || r.used+int64(size) <= budget
}

// admit gives a packet its memory. The caller holds mu.
func (r *Packets[C]) admit(p partial[C], now int64) {
	if r.arriving == nil {
		r.arriving = map[C]partial[C]{}
	}
	p.since = now
	r.used += int64(p.size)
	r.arriving[p.client] = p
}

// Arrived records that the packet of c is complete, so that the packet does not count as slow.
func (r *Packets[C]) Arrived(c C) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p, ok := r.arriving[c]; ok {
		p.received = p.size
		r.arriving[c] = p
	}
}

// Release frees the memory of c, or ends its wait. It then gives memory to the waiting clients whose packets now fit.
func (r *Packets[C]) Release(c C, budget, now int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p, ok := r.arriving[c]; ok {
		r.used -= int64(p.size)
		delete(r.arriving, c)
	}
	stillWaiting := r.waiting[:0]
	for _, p := range r.waiting {
		switch {
		case p.client == c:
		case len(stillWaiting) == 0 && r.fits(p.size, budget):
			r.admit(p, now)
			p.client.MemoryFree()
		default:
			stillWaiting = append(stillWaiting, p)
		}
	}
	clear(r.waiting[len(stillWaiting):])
	r.waiting = stillWaiting
}

// Slowest returns the client whose packet arrives at the lowest rate. It finds a client only if another client has
// waited too long for memory.
func (r *Packets[C]) Slowest(now int64) (slowest C, found bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.waiting) == 0 || now-r.waiting[0].since < slowAfter {
		return slowest, false
	}
	lowestRate := math.Inf(1)
	for _, p := range r.arriving {
		elapsed := now - p.since
		if p.received == p.size || elapsed < slowAfter {
			continue
		}
		if rate := float64(p.received) / float64(elapsed); rate < lowestRate {
			slowest = p.client
			found = true
			lowestRate = rate
		}
	}
	return slowest, found
}

// Usage returns how many packets have memory, and how many packets wait for memory.
func (r *Packets[C]) Usage() (arriving, waiting int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.arriving), len(r.waiting)
}
