package transport

import (
	"math/bits"
	"sync"
	"sync/atomic"
)

// buffer is memory that is reused: the unconsumed input of a connection, or a payload that waits to be written.
type buffer struct {
	b     []byte
	users atomic.Int32 // reference count of a payload: one per queue entry, and one for the Turn that copied it
}

// Pooled buffers come in four size classes per power of two, so that at most a fifth of a buffer is wasted.
const (
	minPooledBits, maxPooledBits = 12, 22
	minPooled, maxPooled         = 1 << minPooledBits, 1 << maxPooledBits
)

// sizeClass returns the smallest size of a pooled buffer that has room for n bytes, and its index in pools.buffers.
func sizeClass(n int) (size, index int) {
	n = max(n, minPooled) - 1
	shift := bits.Len(uint(n)) - 3
	steps := n>>shift + 1 // 5 to 8
	return steps << shift, 4*(shift+3-minPooledBits) + steps - 8
}

// pools hold unused memory, until the garbage collector frees it.
type pools struct {
	chunks  sync.Pool
	buffers [4*(maxPooledBits-minPooledBits) + 1]sync.Pool
}

func (p *pools) chunk() *chunk {
	if k, ok := p.chunks.Get().(*chunk); ok {
		return k
	}
	return new(chunk)
}

// buffer returns an empty buffer with room for n bytes.
func (p *pools) buffer(n int) *buffer {
	if n > maxPooled {
		return &buffer{b: make([]byte, 0, n)}
	}
	size, i := sizeClass(n)
	if x, ok := p.buffers[i].Get().(*buffer); ok {
		return x
	}
	return &buffer{b: make([]byte, 0, size)}
}

// put takes back a buffer that no one uses.
func (p *pools) put(x *buffer) {
	spoil(x.b)
	if size, i := sizeClass(cap(x.b)); size == cap(x.b) && size <= maxPooled {
		x.b = x.b[:0]
		p.buffers[i].Put(x)
	}
}

// release drops one reference to a shared payload, and returns the buffer to the pool after the last reference. x may
// be nil.
func (p *pools) release(x *buffer) {
	if x == nil {
		return
	}
	if x.users.Add(-1) == 0 {
		p.put(x)
	}
}

// spoil overwrites memory that is free for reuse, if poison is set. Code that still uses it then fails its tests.
func spoil(b []byte) {
	if poison && len(b) > 0 {
		b[0] = 0xDB
		for n := 1; n < len(b); n *= 2 { // a loop over bytes would take too long with the race detector
			copy(b[n:], b[:n])
		}
	}
}
