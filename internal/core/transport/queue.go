package transport

// chunkSize is chosen so that a chunk exactly fills one of the allocator's size classes. It is not a power of two,
// because the starts of all chunks would then compete for the same lines of the processor's cache.
const chunkSize = 6784 - 72

// chunk is an element of an output queue: copied bytes, with references to large payloads in between.
type chunk struct {
	next *chunk
	r, w int   // b[r:w] has not been sent yet
	k    int   // refs[k:] have not been sent yet
	off  int   // number of bytes of refs[k] that were sent
	refs []ref // ordered by at; the array is kept when the chunk is reused
	b    [chunkSize]byte
}

// ref is a payload that is sent after the bytes b[:at] of its chunk.
type ref struct {
	p  []byte
	at int
	in *buffer // holds p, and counts this reference; nil if p is not pooled
}

// outq is an output queue. It is a circular chain of chunks, so that a single pointer gives access to both ends. A
// writer takes the chain but leaves n unchanged, so n includes the bytes that the writer holds. The zero value is
// empty.
type outq struct {
	tail *chunk // tail.next is the head
	n    int    // bytes in the queue or held by a writer
}

// add appends a copy of p.
func (q *outq) add(t *Turn, p []byte) {
	q.n += len(p)
	for len(p) > 0 {
		k := q.tail
		if k == nil || k.w == chunkSize {
			k = q.grow(t)
		}
		m := copy(k.b[k.w:], p)
		k.w += m
		p = p[m:]
	}
}

// addRef appends p without copying it. The last argument is the pooled buffer that holds p, or nil if p is not pooled.
func (q *outq) addRef(t *Turn, p []byte, in *buffer) {
	q.n += len(p)
	k := q.tail
	if k == nil {
		k = q.grow(t)
	}
	k.refs = append(k.refs, ref{p: p, at: k.w, in: in})
}

// grow appends an empty chunk.
func (q *outq) grow(t *Turn) *chunk {
	k := t.chunk()
	if q.tail == nil {
		k.next = k
	} else {
		k.next = q.tail.next
		q.tail.next = k
	}
	q.tail = k
	return k
}

// take returns the chain to a writer and leaves the queue empty.
func (q *outq) take() (tail *chunk) {
	tail = q.tail
	q.tail = nil
	return tail
}

// putBack puts the chunks that a writer could not send back at the front of the queue.
func (q *outq) putBack(tail *chunk) {
	switch {
	case tail == nil:
	case q.tail == nil:
		q.tail = tail
	default:
		head := tail.next
		tail.next = q.tail.next
		q.tail.next = head
	}
}

// gather appends the unsent parts of a chain to bufs, up to max bytes and cap(bufs) parts.
func gather(bufs [][]byte, tail *chunk, max int) [][]byte {
	if tail == nil {
		return bufs
	}
	piece := func(p []byte) bool {
		if len(p) > max {
			p = p[:max]
		}
		if len(p) > 0 {
			bufs = append(bufs, p)
			max -= len(p)
		}
		return max > 0 && len(bufs) < cap(bufs)
	}
	for k := tail.next; ; k = k.next {
		pos := k.r
		off := k.off
		for _, x := range k.refs[k.k:] {
			if !piece(k.b[pos:x.at]) || !piece(x.p[off:]) {
				return bufs
			}
			pos = x.at
			off = 0
		}
		if !piece(k.b[pos:k.w]) || k == tail {
			return bufs
		}
	}
}

// sent removes n bytes from the start of a chain and returns the rest.
func sent(t *Turn, tail *chunk, n int) *chunk {
	for tail != nil {
		k := tail.next
		for k.k < len(k.refs) {
			x := &k.refs[k.k]
			m := min(x.at-k.r, n)
			k.r += m
			n -= m
			if k.r < x.at {
				return tail
			}
			m = min(len(x.p)-k.off, n)
			k.off += m
			n -= m
			if k.off < len(x.p) {
				return tail
			}
			t.s.pools.release(x.in)
			*x = ref{}
			k.k++
			k.off = 0
		}
		m := min(k.w-k.r, n)
		k.r += m
		n -= m
		if k.r < k.w {
			return tail
		}
		if k == tail {
			tail = nil
		} else {
			tail.next = k.next
		}
		t.release(k)
	}
	return nil
}

// drop releases all chunks of a chain.
func drop(t *Turn, tail *chunk) {
	for tail != nil {
		k := tail.next
		if k == tail {
			tail = nil
		} else {
			tail.next = k.next
		}
		t.release(k)
	}
}
