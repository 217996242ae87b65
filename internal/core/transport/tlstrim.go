package transport

import (
	"bytes"
	"crypto/tls"
	"reflect"
	"time"
	"unsafe"
)

const (
	busyReads    = 4               // a connection with this many reads in one tick is busy
	trimDelay    = 2 * time.Second // how long a busy connection keeps its input buffers
	maxUntrimmed = 256             // how many connections of a loop may keep them at a time
)

// afterRead trims the input buffers, unless the connection is busy and its loop has room for one more such connection.
// The owner calls it after each read. Connections never share a buffer, because it holds plaintext.
func (l *tlsConn) afterRead(t *Turn) {
	if l.untrimmed {
		return
	}
	if l.readTick != t.tick {
		l.readTick = t.tick
		l.reads = 0
	}
	l.reads = min(l.reads+1, busyReads)
	if l.reads == busyReads && l.c.l.reserveUntrimmed() {
		l.untrimmed = true
		time.AfterFunc(trimDelay, func() { l.c.post(doTrim) })
		return
	}
	l.trim()
}

// reserveUntrimmed counts one more connection that keeps its buffers. It returns false if the loop has too many.
func (l *loop) reserveUntrimmed() bool {
	n := l.untrimmed.Load()
	if n >= maxUntrimmed {
		return false
	}
	return l.untrimmed.CompareAndSwap(n, n+1)
}

// trimDelayed does the trim that afterRead has delayed. The owner calls it, even if the connection has ended.
func (l *tlsConn) trimDelayed() {
	l.untrimmed = false
	l.c.l.untrimmed.Add(-1)
	l.trim()
}

// trim releases the empty input buffers of a tls.Conn. Otherwise, they would keep the size of the largest record and of
// the ClientHello. They are only accessible through unsafe. If a Go release changes these fields, connections use more
// memory, and a test fails.
func (l *tlsConn) trim() {
	for _, at := range l.c.l.s.trims {
		b := (*bytes.Buffer)(unsafe.Add(unsafe.Pointer(l.tc), at))
		if b.Len() == 0 && b.Cap() > 0 {
			*b = bytes.Buffer{}
		}
	}
}

// inputBuffers returns the offsets of the input buffers in a tls.Conn.
func inputBuffers() (at []uintptr) {
	t := reflect.TypeFor[tls.Conn]()
	for _, name := range []string{"rawInput", "hand"} {
		if f, ok := t.FieldByName(name); ok && f.Type == reflect.TypeFor[bytes.Buffer]() {
			at = append(at, f.Offset)
		}
	}
	return at
}
