package transport

import (
	"slices"
	"unsafe"
)

// This file passes a large payload from a publisher's input to the receivers' sockets with at most one copy.
//
// If the input of a Feed call is large, the Turn lends it out: it becomes the writer of each receiver, whose queue then
// refers directly to the input. When Feed returns, the Turn writes these queues, and copies whatever the sockets did
// not take before another goroutine can become the writer.
//
// Otherwise the payload is copied once, into a reference-counted buffer that all queues share.

const (
	// lendFrom is the input size at which writing straight from the input after each call of Feed becomes cheaper than
	// copying payloads and batching the writes.
	lendFrom = 32 << 10
	// maxBorrowers is the maximum number of connections that are written straight from the input of one call of Feed.
	// The rest of a larger fan-out is spread over all loops.
	maxBorrowers = awayMin
)

// loans tracks, during a call of Feed, which output queues refer to the input and which payloads have been copied out
// of it.
type loans struct {
	input     []byte
	borrowers []*Conn // the Turn is their writer
	copies    []payloadCopy
}

type payloadCopy struct {
	of *byte // in the input
	*buffer
}

// AppendInput appends head and payload to the output of c. If payload is large and lies within the input of the current
// call of Feed, it is shared among connections instead of being copied for each.
func (c *Conn) AppendInput(t *Turn, head, payload []byte) {
	if len(payload) < refMin || !t.isInput(payload) {
		c.AppendBoth(t, head, payload)
		return
	}
	c.mu.Lock()
	if !c.closed {
		c.out.add(t, head)
		if t.lendTo(c) {
			c.out.addRef(t, payload, nil)
		} else {
			x := t.copyOf(payload)
			c.out.addRef(t, x.b, x)
			c.touch(t)
		}
	}
	c.mu.Unlock()
}

// isInput reports whether p, which is not empty, is a part of the input.
func (l *loans) isInput(p []byte) bool {
	return uintptr(unsafe.Pointer(&p[0]))-uintptr(unsafe.Pointer(unsafe.SliceData(l.input))) < uintptr(len(l.input))
}

// lendTo reports whether the queue of c may refer directly to the input, and if so makes t the writer of c. The caller
// holds c.mu.
func (t *Turn) lendTo(c *Conn) bool {
	if c.writer != noWriter {
		return c.writer.busy() && slices.Contains(t.borrowers, c)
	}
	if len(t.input) < lendFrom || len(t.borrowers) == maxBorrowers {
		return false
	}
	c.writer = writing
	t.borrowers = append(t.borrowers, c)
	return true
}

// copyOf returns a shared copy of p, a payload in the input. The caller must release the buffer.
func (t *Turn) copyOf(p []byte) *buffer {
	for _, x := range slices.Backward(t.copies) {
		if x.of == &p[0] && len(x.b) == len(p) {
			x.users.Add(1)
			return x.buffer
		}
	}
	x := t.s.pools.buffer(len(p))
	x.b = append(x.b, p...)
	x.users.Store(2)
	t.copies = append(t.copies, payloadCopy{&p[0], x})
	return x
}

// copyUnsent replaces each reference to the input in a chain of unsent chunks with a copy. t must be the writer that
// holds the chain.
func (t *Turn) copyUnsent(tail *chunk) {
	if tail == nil || len(t.borrowers) == 0 {
		return
	}
	for k := tail.next; ; k = k.next {
		for i := k.k; i < len(k.refs); i++ {
			if x := &k.refs[i]; t.isInput(x.p) {
				x.in = t.copyOf(x.p)
				x.p = x.in.b
			}
		}
		if k == tail {
			return
		}
	}
}

// endLoans writes the connections whose queues refer to the input. Afterwards no references to the input remain.
func (t *Turn) endLoans() {
	for _, c := range t.borrowers {
		c.mu.Lock()
		c.push(t)
	}
	for _, x := range t.copies {
		t.s.pools.release(x.buffer)
	}
	clear(t.borrowers)
	clear(t.copies)
	t.borrowers = t.borrowers[:0]
	t.copies = t.copies[:0]
}
