package qos

import (
	"math/bits"
	"sync"
	"unsafe"
)

// ring is a queue of slots in a ring buffer. It grows by doubling, and frees its memory when it is empty.
type ring struct {
	first *Slot // of size slots; a slice would make each connection larger
	size  int32 // a power of two or 0
	head  int32
	n     int32
}

const (
	ringMinimum = 4  // the size of the first allocation
	ringKeep    = 64 // an empty ring keeps at most this size
)

func (r *ring) slots() []Slot { return unsafe.Slice(r.first, r.size) }

// at returns slot i, counted from the front.
func (r *ring) at(i int) *Slot {
	return (*Slot)(unsafe.Add(unsafe.Pointer(r.first), uintptr((r.head+int32(i))&(r.size-1))*unsafe.Sizeof(Slot{})))
}

func (r *ring) push(x Slot, p *Pool) {
	if r.n == r.size {
		r.grow(p)
	}
	r.n++
	*r.at(int(r.n) - 1) = x
}

// drop removes the front without freeing memory.
func (r *ring) drop() {
	*r.at(0) = Slot{}
	r.head = (r.head + 1) & (r.size - 1)
	r.n--
}

func (r *ring) grow(p *Pool) {
	old := r.slots()
	b := p.get(max(ringMinimum, 2*int(r.size)))
	k := copy(b, old[r.head:])
	copy(b[k:], old[:r.head])
	r.first = &b[0]
	r.size = int32(len(b))
	r.head = 0
	clear(old)
	p.put(old)
}

func (r *ring) shrink(p *Pool) {
	if r.n > 0 {
		return
	}
	r.head = 0
	if r.size > ringKeep { // the first slots are the most likely to be in the processor's cache
		p.put(r.slots())
		r.first = nil
		r.size = 0
	}
}

// Pool recycles slot buffers from idle Senders to busy Senders, so that a burst neither allocates nor leaves large
// buffers behind. It is safe for concurrent use. A nil Pool is valid and recycles nothing.
type Pool struct {
	bySize [11]sync.Pool // *Slot, by the logarithm of their number
}

func (p *Pool) of(size int) *sync.Pool {
	if i := bits.TrailingZeros(uint(size)); p != nil && i < len(p.bySize) {
		return &p.bySize[i]
	}
	return nil
}

func (p *Pool) get(size int) []Slot {
	if from := p.of(size); from != nil {
		if first, ok := from.Get().(*Slot); ok {
			return unsafe.Slice(first, size)
		}
	}
	return make([]Slot, size)
}

// put returns a buffer to the pool. Its slots must be zeroed.
func (p *Pool) put(slots []Slot) {
	if to := p.of(len(slots)); to != nil {
		to.Put(&slots[0])
	}
}
