package transport

import (
	"runtime"
	"time"
)

const (
	readSize   = 64 << 10     // the share of a connection in the input of one turn
	bulkSize   = 4 * readSize // size of the larger, less frequent reads from a connection that uses up its share
	tailSmall  = 8 << 10
	tailLarge  = 80 << 10 // a longer tail is replaced when little of it is needed
	tailCopied = 16 << 10 // a shorter unconsumed tail is copied before the next read, a longer one is read into
	earlySize  = 48 << 10 // a connection with more queued output is written before the end of the turn
	writeSize  = 256 << 10
	waitSize   = 64 << 10 // for writes that wait for the peer, whose progress is visible only when they return
	flushSize  = 1 << 20  // maximum size of one flush, so that a fast reader does not delay other connections
	maxPieces  = 64
	awayMin    = 64 // see Turn.writesAlone
	maxFree    = 64
)

// Turn is the state of one turn: a round of reading input, calling the Handler and writing the resulting output. Each
// loop has its own Turn; other goroutines borrow one from the Server. A Turn must not be shared.
type Turn struct {
	// Now is the time of Options.Clock at the start of the turn, in Unix nanoseconds.
	Now int64
	// Local is the result of Handler.NewLocal for this Turn.
	Local any

	s     *Server
	l     *loop     // nil if it is borrowed, or the sweeper's
	tick  uint32    // Now in ticks since the server started
	dirty []*Conn   // connections with output that no goroutine is writing
	early []*Conn   // dirty connections with at least earlySize bytes of output
	away  [][]*Conn // connections to be written by other loops, by loop

	writesAlone int // with output for more connections of other loops, it leaves the writing to their loops

	loans
	expected int // see Expect

	buf  []byte // for a tail and a read, allocated by the first read
	bufs [][]byte
	vec  vec    // bufs in the form of the system call
	ctl  []byte // replies of a ws.Reader
	raw  []byte // data read from a TLS connection, allocated by the first read
	wire []byte // ciphertext to be sent

	scratch []byte         // the plaintext of a record, or the small frames of a write
	head    [headSize]byte // the start of a message that is not contiguous in its queue

	block   bool // writes may block
	free    *chunk
	nfree   int
	in, out uint64 // bytes since the last call of end

	unconsumed unconsumed // of the connection that has ended last
}

func newTurn(s *Server, l *loop) *Turn {
	return &Turn{
		s: s, l: l, Local: s.h.NewLocal(), bufs: make([][]byte, 0, maxPieces), away: make([][]*Conn, s.o.Loops), writesAlone: awayMin,
	}
}

// begin starts a turn and reads the clock.
func (t *Turn) begin() {
	t.Now = t.s.clock.Now()
	t.tick = tickAt(t.s.start, t.Now)
}

// Expect announces the full size of the message that the current call of Feed leaves incomplete. The connection can
// then allocate the whole buffer early, which saves copies.
func (t *Turn) Expect(size int) { t.expected = size }

// Took returns how long the turn has lasted.
func (t *Turn) Took() time.Duration { return time.Duration(t.s.clock.Now() - t.Now) }

// end writes the output of the turn.
func (t *Turn) end() {
	t.Flush()
	if t.in|t.out != 0 {
		t.s.in.Add(t.in)
		t.s.out.Add(t.out)
		t.in = 0
		t.out = 0
	}
}

// Flush writes the output appended with this Turn. This happens automatically at the end of a turn, and when a borrowed
// Turn is returned. Only goroutines that borrow a Turn for a long time need to call it.
func (t *Turn) Flush() {
	t.s.h.Flushing(t)
	t.write()
	t.s.h.Flushed(t)
}

func (t *Turn) write() {
	clear(t.early)
	t.early = t.early[:0]
	if len(t.dirty) == 0 {
		return
	}
	mine := t.dirty
	if len(mine) > t.writesAlone {
		mine = t.delegateWrites(mine)
	}
	for i, c := range mine {
		c.flush(t)
		if i&255 == 255 {
			runtime.Gosched()
		}
	}
	clear(t.dirty)
	t.dirty = t.dirty[:0]
}

// delegateWrites spreads the writes of a large fan-out over all loops. If many connections in dirty belong to other
// loops, it asks each connection's own loop to write it. It returns the connections that t must still write.
func (t *Turn) delegateWrites(dirty []*Conn) []*Conn {
	n := 0
	for _, c := range dirty {
		if c.l != t.l {
			n++
		}
	}
	if n <= t.writesAlone {
		return dirty
	}
	mine := dirty[:0]
	for _, c := range dirty {
		if c.l == t.l {
			mine = append(mine, c)
		} else {
			t.away[c.l.id] = append(t.away[c.l.id], c)
		}
	}
	for i, a := range t.away {
		if len(a) > 0 {
			t.s.loops[i].mail.putAll(a, doFlush)
			clear(a)
			t.away[i] = a[:0]
		}
	}
	return mine
}

// WriteEarly writes the connections that have much output, as happens at the end of each call of Feed. The Handler may
// call it during Feed, while it holds no lock.
func (t *Turn) WriteEarly() {
	t.endLoans()
	t.flushEarly()
}

// flushEarly writes the connections whose queues became long during a call of the Handler.
func (t *Turn) flushEarly() {
	if len(t.early) == 0 {
		return
	}
	for _, c := range t.early {
		c.flush(t)
	}
	clear(t.early)
	t.early = t.early[:0]
}

func (t *Turn) buffer() []byte {
	if t.buf == nil {
		t.buf = make([]byte, t.s.maxRead+t.s.maxRead/4)
	}
	return t.buf
}

func (t *Turn) rawBuffer() []byte {
	if t.raw == nil {
		t.raw = make([]byte, readSize)
	}
	return t.raw
}

func (t *Turn) chunk() *chunk {
	if k := t.free; k != nil {
		t.free = k.next
		k.next = nil
		t.nfree--
		return k
	}
	return t.s.pools.chunk()
}

func (t *Turn) release(k *chunk) {
	for _, x := range k.refs[k.k:] { // of a connection that has ended
		t.s.pools.release(x.in)
	}
	clear(k.refs)
	spoil(k.b[:k.w])
	k.next = nil
	k.r = 0
	k.w = 0
	k.k = 0
	k.off = 0
	k.refs = k.refs[:0]
	if t.nfree < maxFree {
		k.next = t.free
		t.free = k
		t.nfree++
		return
	}
	t.s.pools.chunks.Put(k)
}
