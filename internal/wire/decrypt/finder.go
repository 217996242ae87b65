package decrypt

import (
	"bytes"
	"encoding/binary"
)

// IsTLS reports whether b looks like the beginning of a TLS record. b must have at least three bytes.
func IsTLS(b []byte) bool {
	return b[0] >= recordCipher && b[0] <= recordData && b[1] == 3 && b[2] <= 4
}

func recordSize(b []byte) int { return headerSize + int(binary.BigEndian.Uint16(b[3:])) }

// Finder recognizes TLS in the middle of a stream. The zero value is ready to use.
type Finder struct {
	next int // where a record begins in the next bytes, if the last header was one; otherwise 0
}

// Find searches b, the next segment of the stream, for the start of a TLS record. It returns the offset, or -1 if the
// stream does not look like TLS so far.
//
// Random data can resemble a record header, so one of three conditions must also hold: the header is at the start of
// the segment, the record ends where the segment ends, or another header follows the record.
func (f *Finder) Find(b []byte) int {
	header := func(i int) bool {
		return i+headerSize <= len(b) && IsTLS(b[i:]) && recordSize(b[i:]) <= headerSize+maxBody
	}
	if f.next > 0 && (f.next == len(b) || header(f.next)) {
		return f.next
	}
	f.next = max(f.next-len(b), 0)
	if header(0) && ((b[0] == recordHandshake && b[2] > 0) || b[2] == 3) {
		return 0
	}
	for i := 0; ; i++ {
		n := bytes.Index(b[i:], []byte{recordData, 3, 3})
		if n < 0 {
			return -1
		}
		i += n
		if !header(i) {
			continue
		}
		next := i + recordSize(b[i:])
		if next == len(b) || header(next) {
			return i
		}
		f.next = max(next-len(b), 0)
	}
}
