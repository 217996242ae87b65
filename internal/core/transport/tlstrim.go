package transport

import (
	"bytes"
	"crypto/tls"
	"reflect"
	"unsafe"
)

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
