package qos

// ring is a queue of slots in a ring buffer. It grows by doubling, and frees its memory when it is empty.
type ring struct {
	slots []Slot // the length is a power of two or 0
	head  int32
	n     int32
}

const (
	ringMinimum = 4    // the length of the first allocation
	ringKeep    = 64   // a ring at rest keeps at most this length
	ringBusy    = 1024 // an empty one keeps this length, because the next burst may come soon
)

// at returns slot i, counted from the front.
func (r *ring) at(i int) *Slot { return &r.slots[(int(r.head)+i)&(len(r.slots)-1)] }

func (r *ring) push(x Slot) {
	if int(r.n) == len(r.slots) {
		r.grow()
	}
	r.n++
	*r.at(int(r.n) - 1) = x
}

// drop removes the front without freeing memory.
func (r *ring) drop() {
	*r.at(0) = Slot{}
	r.head = int32((int(r.head) + 1) & (len(r.slots) - 1))
	r.n--
}

func (r *ring) grow() {
	b := make([]Slot, max(ringMinimum, 2*len(r.slots)))
	k := copy(b, r.slots[r.head:])
	copy(b[k:], r.slots[:r.head])
	r.slots, r.head = b, 0
}

func (r *ring) shrink() { r.freeAbove(ringBusy) }
func (r *ring) rest()   { r.freeAbove(ringKeep) }

func (r *ring) freeAbove(length int) {
	if r.n == 0 {
		if r.head = 0; len(r.slots) > length { // the first slots are the most likely to be in the processor's cache
			r.slots = nil
		}
	}
}
