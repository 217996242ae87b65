package session

import "hash/maphash"

// filterIndex finds a filter among the many subscriptions of one session. It is an open-addressing hash table with 4
// bytes per entry. The hash has a random seed, so that a client cannot choose filters that collide.
type filterIndex struct {
	seed  maphash.Seed
	slots []uint32 // index in the subscriptions plus 1; 0 is empty; the length is a power of two
	n     int
}

// IndexedFrom is the number of subscriptions at which a session gets a hash index of its filters.
const IndexedFrom = 16

func newFilterIndex(subs []Subscription) *filterIndex {
	x := &filterIndex{seed: maphash.MakeSeed()}
	x.build(subs, 4*IndexedFrom)
	return x
}

func (x *filterIndex) build(subs []Subscription, size int) {
	x.slots = make([]uint32, size)
	x.n = 0
	for i := range subs {
		x.put(subs, i)
	}
}

func (x *filterIndex) home(filter string) int {
	return int(maphash.String(x.seed, filter)) & (len(x.slots) - 1)
}

// slot returns the slot that has the filter, or the free slot where it belongs.
func (x *filterIndex) slot(subs []Subscription, filter string) int {
	i := x.home(filter)
	for x.slots[i] != 0 && subs[x.slots[i]-1].Filter() != filter {
		i = (i + 1) & (len(x.slots) - 1)
	}
	return i
}

// find returns the index of a subscription, or -1.
func (x *filterIndex) find(subs []Subscription, filter string) int {
	return int(x.slots[x.slot(subs, filter)]) - 1
}

// put adds subscription i, whose filter is new.
func (x *filterIndex) put(subs []Subscription, i int) {
	if 4*(x.n+1) > 3*len(x.slots) {
		x.build(subs[:i], 2*len(x.slots))
	}
	x.slots[x.slot(subs, subs[i].Filter())] = uint32(i) + 1
	x.n++
}

// move updates the entry of a subscription that is about to be moved.
func (x *filterIndex) move(subs []Subscription, from, to int) {
	x.slots[x.slot(subs, subs[from].Filter())] = uint32(to) + 1
}

// remove removes the entry of subscription i, which must still exist, and closes the gap.
func (x *filterIndex) remove(subs []Subscription, i int) {
	mask := len(x.slots) - 1
	gap := x.slot(subs, subs[i].Filter())
	x.slots[gap] = 0
	x.n--
	for j := (gap + 1) & mask; x.slots[j] != 0; j = (j + 1) & mask {
		if home := x.home(subs[x.slots[j]-1].Filter()); (j-home)&mask >= (j-gap)&mask {
			x.slots[gap] = x.slots[j]
			x.slots[j] = 0
			gap = j
		}
	}
}
