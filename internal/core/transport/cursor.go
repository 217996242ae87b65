package transport

// cursor reads the unsent bytes of a chain of chunks without removing them. A copy of a cursor reads independently.
type cursor struct {
	piece  []byte // the next contiguous bytes; empty only at the end
	unread int    // bytes up to the end of the chain, including piece

	// The position after piece. The numbers have the meaning of r, k and off in a chunk.
	chunk *chunk
	pos   int
	ref   int
	off   int
}

// newCursor returns a cursor at the start of a chain that has n unsent bytes.
func newCursor(tail *chunk, n int) cursor {
	c := cursor{unread: n}
	if n > 0 {
		c.enter(tail.next)
		c.nextPiece()
	}
	return c
}

// read returns the next contiguous bytes, at most n.
func (c *cursor) read(n int) []byte {
	p := c.piece[:min(n, len(c.piece))]
	c.piece = c.piece[len(p):]
	c.unread -= len(p)
	if len(c.piece) == 0 {
		c.nextPiece()
	}
	return p
}

// skip passes over n bytes, which must exist.
func (c *cursor) skip(n int) {
	for n > 0 {
		n -= len(c.read(n))
	}
}

// appendTo reads n bytes, which must exist, and appends them to dst.
func (c *cursor) appendTo(dst []byte, n int) []byte {
	for n > 0 {
		p := c.read(n)
		dst = append(dst, p...)
		n -= len(p)
	}
	return dst
}

func (c *cursor) nextPiece() {
	for len(c.piece) == 0 && c.unread > 0 {
		k := c.chunk
		switch {
		case c.ref == len(k.refs):
			c.piece = k.b[c.pos:k.w]
			c.enter(k.next)
		case c.pos < k.refs[c.ref].at:
			c.piece = k.b[c.pos:k.refs[c.ref].at]
			c.pos += len(c.piece)
		default:
			c.piece = k.refs[c.ref].p[c.off:]
			c.ref++
			c.off = 0
		}
	}
}

func (c *cursor) enter(k *chunk) {
	c.chunk = k
	c.pos = k.r
	c.ref = k.k
	c.off = k.off
}
