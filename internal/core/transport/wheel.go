package transport

// wheelSize is the maximum number of ticks that an entry can be ahead. Later deadlines are checked several times.
const wheelSize = 512

// wheel is a timing wheel that schedules deadline checks for connections. An entry holds a connection's slot and
// generation, eight bytes in total. It only triggers a check; the deadline itself is stored in the connection. The zero
// value is ready to use.
type wheel struct {
	now     uint32 // all ticks up to this one are done
	n       int
	buckets [wheelSize][]uint64
	spare   []uint64
}

// clamp limits the given tick to the range that the wheel currently covers.
func (w *wheel) clamp(at uint32) uint32 {
	switch ahead := int32(at - w.now); {
	case ahead < 1:
		return w.now + 1
	case ahead >= wheelSize:
		return w.now + wheelSize - 1
	}
	return at
}

// catchUp advances an empty wheel to tick, so that a new entry is not clamped to a tick long ago.
func (w *wheel) catchUp(tick uint32) {
	if w.n == 0 && int32(tick-w.now) > 1 {
		w.now = tick - 1
	}
}

// add adds an entry at a tick returned by clamp.
func (w *wheel) add(at uint32, id uint64) {
	b := &w.buckets[at%wheelSize]
	*b = append(*b, id)
	w.n++
}

// next returns the first tick with entries, or 0 if the wheel is empty.
func (w *wheel) next() uint32 {
	if w.n == 0 {
		return 0
	}
	for i := uint32(1); i < wheelSize; i++ {
		if len(w.buckets[(w.now+i)%wheelSize]) > 0 {
			return w.now + i
		}
	}
	return 0
}

// step advances the wheel by one tick and returns the entries that are due. They are valid until the next call. If the
// wheel has already reached the given tick, step does nothing and returns false.
func (w *wheel) step(to uint32) (ids []uint64, ok bool) {
	behind := int32(to - w.now)
	if behind <= 0 {
		return nil, false
	}
	if behind > wheelSize {
		w.now = to - wheelSize
	}
	w.now++
	b := &w.buckets[w.now%wheelSize]
	ids = *b
	*b = w.spare[:0]
	w.n -= len(ids)
	w.spare = nil
	if cap(ids) <= 256 {
		w.spare = ids
	}
	return ids, true
}
