package transport

import (
	"slices"
	"unsafe"
)

// A large payload goes from the input of one connection to the sockets of others with one copy at most.
//
// If Feed has got much input, the Turn becomes the writer of the receivers, and their queues refer to the input itself.
// It writes them when Feed returns, and copies what their sockets did not take before anyone else can write. Otherwise
// the payload is copied once, into a buffer that all queues share. That is reused when the last of them has written it.

const (
	// lendFrom is the input from which a write for each call of Feed is cheaper than copies that are written together.
	lendFrom = 32 << 10
	// maxBorrowers is how many connections one call of Feed writes to. All loops together write a larger fan-out.
	maxBorrowers = awayMin
)

// loans is what a Turn knows during a call of Feed.
type loans struct {
	input     []byte
	borrowers []*Conn // the Turn is their writer
	copies    []payloadCopy
}

type payloadCopy struct {
	of *byte // in the input
	*buffer
}

// AppendInput is AppendBoth for a payload that is usually a part of what Feed has got. A large one is not copied for
// each connection.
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

// lendTo reports whether the queue of c may refer to the input. The caller holds c.mu.
func (t *Turn) lendTo(c *Conn) bool {
	if c.writer != noWriter {
		return c.writer.busy() && slices.Contains(t.borrowers, c)
	}
	if len(t.input) < lendFrom || len(t.borrowers) == maxBorrowers {
		return false
	}
	c.writer, t.borrowers = writing, append(t.borrowers, c)
	return true
}

// copyOf returns a buffer with a payload from the input. The caller must release it.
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

// copyUnsent replaces the references to the input in a chain that the Turn has taken as its writer.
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

// endLoans writes the connections that refer to the input. After it, nothing does.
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
