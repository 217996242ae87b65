package disk

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/bits"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// mark is written to Pebble's log at the start of each group. It says which earlier groups were synced, so that damage
// can be told from a write torn by a crash.
type mark struct {
	process [8]byte // random, different for each opening of the store
	number  uint64  // of the group
	synced  uint64  // the last synced group before this one
}

const markSize = 24

// marks creates the marks of this process.
type marks struct {
	process        [8]byte
	number, synced uint64
}

// put starts a batch with the next mark. The caller holds the engine's mu.
func (m *marks) put(b *pebble.Batch) (number uint64) {
	m.number++
	v := append(make([]byte, 0, markSize), m.process[:]...)
	v = binary.LittleEndian.AppendUint64(v, m.number)
	b.LogData(binary.LittleEndian.AppendUint64(v, m.synced), nil)
	return m.number
}

// parseMark decodes the mark near the start of a log record. The mark comes after the 12-byte batch header and after
// the kind and length of the batch's first entry.
func parseMark(record []byte) (m mark, ok bool) {
	const logData = 3
	if len(record) < 14+markSize || record[12] != logData || record[13] != markSize {
		return m, false
	}
	v := record[14:]
	copy(m.process[:], v)
	m.number = binary.LittleEndian.Uint64(v[8:])
	m.synced = binary.LittleEndian.Uint64(v[16:])
	return m, true
}

// A log consists of blocks of 32 KiB, which contain chunks that do not cross block boundaries. A chunk has a checksum
// (4 bytes), the length of its payload (2), a type (1), in a write-ahead log its number (4), and, except in the first
// log of a store, the offset up to which the log was synced (8); then the payload. The checksum covers everything from
// the type on. All numbers are little-endian.
const (
	logBlock    = 32 << 10
	plainHeader = 7  // types 1 to 4, in the manifest
	logHeader   = 11 // types 5 to 8
	syncHeader  = 19 // types 9 to 12
	logTypes    = 12
	endOfLog    = 5 // contains only the number of the next log
)

// logChunk is a chunk of a log.
type logChunk struct {
	off, hdr, size int  // offset in its block, size of its header, total size
	first, last    bool // the first or last one of a record
	end            bool // marks the end of a closed log
}

// header returns the header size of a chunk of the given type, or 0 if this file cannot contain such chunks.
func (s *logScan) header(typ byte) int {
	switch {
	case typ == 0 || typ > logTypes || (typ < endOfLog) != s.manifest:
		return 0
	case s.manifest:
		return plainHeader
	case typ < 9:
		return logHeader
	}
	return syncHeader
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// masked converts a checksum to the form in which it is stored.
func masked(sum uint32) uint32 { return bits.RotateLeft32(sum, 17) + 0xa282ead8 }

// parse decodes the chunk at b[off:]. The chunk need not belong to this log; num is the number of the log that wrote
// it. The result span is the offset at which the chunk ends according to its header, or 0 if the header is invalid. ok
// reports whether the checksum is right.
func (s *logScan) parse(b []byte, off int) (c logChunk, num uint32, span int, ok bool) {
	if len(b)-off < plainHeader {
		return c, 0, 0, false
	}
	h := b[off:]
	hdr := s.header(h[6])
	n := int(binary.LittleEndian.Uint16(h[4:]))
	if hdr == 0 || len(h) < hdr+n {
		return c, 0, 0, false
	}
	if !s.manifest {
		num = binary.LittleEndian.Uint32(h[7:])
	}
	kind := (h[6] - 1) % 4 // full, first, middle or last
	c.off = off
	c.hdr = hdr
	c.size = hdr + n
	c.first = kind <= 1
	c.last = kind == 0 || kind == 3
	if num > s.num+1 || (num == 0 && !s.manifest) {
		return c, num, off + c.size, false
	}
	if h[6] == endOfLog && num == s.num+1 && n == 0 && binary.LittleEndian.Uint32(h) == 0 {
		c.end = true
		return c, s.num, off + hdr, true
	}
	return c, num, off + c.size, binary.LittleEndian.Uint32(h) == masked(crc32.Checksum(h[6:c.size], castagnoli))
}

// payload returns the payload of the chunk, which is in block b.
func (c *logChunk) payload(b []byte) []byte { return b[c.off+c.hdr : c.off+c.size] }

// own reads a complete chunk that belongs to this log.
func (s *logScan) own(b []byte, off int) (c logChunk, ok bool) {
	c, num, _, ok := s.parse(b, off)
	return c, ok && num == s.num
}

// logScan checks a log or a manifest.
type logScan struct {
	in       FS
	name     string
	num      uint32 // the lower 32 bits of the log's number
	manifest bool
	record   func(head []byte) // called with the start of each record; may be nil

	block   int64  // offset of the current block
	start   int64  // offset of the incomplete record
	part    bool   // there is an incomplete record
	head    []byte // start of the current record
	records int
	mark    mark // of the last record with a mark
	marked  bool
	closed  bool // found the chunk that marks the end

	// bad is the offset of the first invalid chunk, or -1.
	bad    int64
	span   int64  // where that chunk ends according to its header, or 0 if it has no valid header
	rest   int64  // offset after the last byte that is not zero, from there on
	older  bool   // it is followed by chunks of an older log, whose file was reused
	damage string // why the file is damaged, or ""
}

// run checks the whole file.
func (s *logScan) run() error {
	f, err := s.in.Open(s.name)
	if err != nil {
		return fmt.Errorf("open %s: %w", s.name, err)
	}
	defer f.Close()
	s.bad = -1
	buf := make([]byte, logBlock)
	blank := make([]byte, logBlock)
	for !s.closed && s.damage == "" {
		n, err := io.ReadFull(f, buf)
		if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
			return fmt.Errorf("read %s at offset %d: %w", s.name, s.block, err)
		}
		switch {
		case s.bad < 0:
			s.walk(buf[:n])
		case bytes.Equal(buf[:n], blank[:n]): // preallocated space
		default:
			s.note(buf[:n], 0)
			s.signs(buf[:n], 0, 0)
		}
		s.block += int64(n)
		if n < logBlock {
			break
		}
	}
	return nil
}

// walk reads all chunks of a block.
func (s *logScan) walk(b []byte) {
	for off := 0; off < len(b); {
		c, ok := s.own(b, off)
		if !ok {
			if !s.padding(b, off) {
				s.fault(b, off)
			}
			return
		}
		if c.end {
			s.closed = true
			return
		}
		if c.first != !s.part { // the writer never does that
			s.bad = s.block + int64(off)
			s.damage = "its records do not follow each other"
			return
		}
		if c.first {
			s.start = s.block + int64(off)
			s.part = true
			s.head = s.head[:0]
		}
		if len(s.head) < maxHead {
			s.head = append(s.head, c.payload(b)...)
		}
		if c.last {
			s.part = false
			s.records++
			if m, ok := parseMark(s.head); ok && !s.manifest {
				s.mark = m
				s.marked = true
			}
			if s.record != nil {
				s.record(s.head)
			}
		}
		off += c.size
	}
}

// maxHead is the number of bytes kept of each record.
const maxHead = 128

// padding reports whether the rest of the block is too small for a chunk.
func (s *logScan) padding(b []byte, off int) bool {
	least := syncHeader
	if s.manifest {
		least = plainHeader
	}
	return len(b) == logBlock && len(b)-off < least && zero(b[off:])
}

func zero(b []byte) bool { return len(bytes.TrimLeft(b, "\x00")) == 0 }

// fault examines the first invalid chunk.
func (s *logScan) fault(b []byte, off int) {
	s.bad = s.block + int64(off)
	if s.flipped(b[off:]) {
		s.damage = whatFlipped
		return
	}
	s.note(b, off)
	_, num, span, _ := s.parse(b, off)
	if span > 0 && num == s.num {
		s.span = s.block + int64(span)
	}
	s.signs(b, off+1, span)
}

// note advances s.rest past the last nonzero byte of b[off:].
func (s *logScan) note(b []byte, off int) {
	if n := len(bytes.TrimRight(b[off:], "\x00")); n > 0 {
		s.rest = s.block + int64(off+n)
	}
}

// signs looks for evidence of damage after the log's first invalid chunk, by searching b[off:] for valid chunks. The
// parameter next is the offset at which a chunk is expected, but other offsets are searched too.
func (s *logScan) signs(b []byte, off, next int) {
	for i := off; i+plainHeader <= len(b) && s.damage == ""; {
		if s.header(b[i+6]) == 0 {
			i++
			continue
		}
		c, num, span, ok := s.parse(b, i)
		switch {
		case !ok:
			i++
			continue
		case num < s.num:
			s.older = true
		default:
			s.sign(b, &c, i == next)
		}
		i = span
		next = span
	}
}

// sign decides whether c, a valid chunk after an invalid chunk, proves that the file is damaged. By itself it does not,
// because unsynced data may reach the disk in any order when the power fails. But the invalid chunk must once have been
// valid in these cases:
//
//   - c has a mark which says that the earlier groups were synced.
//   - c is the end marker, which is written only when a log is closed.
//   - The file is a manifest, where each record is synced.
//
// A message's payload may look like a chunk. So in a log, c counts only if it has the writing process's random number,
// or lies at the expected offset.
func (s *logScan) sign(b []byte, c *logChunk, expected bool) {
	m := mark{}
	marked := false
	if c.first {
		m, marked = parseMark(c.payload(b))
	}
	switch {
	case s.manifest, c.end && expected:
		s.damage = whatFollowed
	case !marked:
	case s.marked && m.process == s.mark.process && m.synced > s.mark.number,
		!s.marked && expected && m.synced+1 == m.number:
		s.damage = whatFollowed
	}
}

// flipped reports whether the invalid chunk in b would become valid if one bit or its length field were changed. Such a
// defect indicates damage, because a write torn by a crash does not look like that.
func (s *logScan) flipped(b []byte) bool {
	if len(b) < plainHeader {
		return false
	}
	n := int(binary.LittleEndian.Uint16(b[4:]))
	typ := b[6]
	for bit := -1; bit < 8; bit++ {
		if bit >= 0 {
			typ = b[6] ^ 1<<bit
		}
		if hdr := s.header(typ); hdr > 0 && s.oneBit(b, hdr+n) {
			return true
		}
	}
	hdr := s.header(b[6])
	return hdr > 0 && hdr <= len(b) && s.numbered(b) && otherLength(b, hdr)
}

// otherLength reports whether the checksum of a chunk is right for a different length.
func otherLength(b []byte, hdr int) bool {
	stored := binary.LittleEndian.Uint32(b)
	sum := crc32.Checksum(b[6:hdr], castagnoli)
	for i := hdr; masked(sum) != stored; i++ {
		if i == len(b) {
			return false
		}
		sum = crc32.Update(sum, castagnoli, b[i:i+1])
	}
	return true
}

// numbered reports whether a chunk has the number of this log.
func (s *logScan) numbered(b []byte) bool {
	return s.manifest || (len(b) >= logHeader && binary.LittleEndian.Uint32(b[7:]) == s.num)
}

// oneBit reports whether the checksum of a chunk of n bytes is right except for a single bit, either in the checksum or
// in the data.
func (s *logScan) oneBit(b []byte, n int) bool {
	if n > len(b) {
		return false
	}
	stored := binary.LittleEndian.Uint32(b)
	sum := crc32.Checksum(b[6:n], castagnoli)
	if bits.OnesCount32(stored^masked(sum)) == 1 {
		return s.numbered(b)
	}
	// A changed bit changes the checksum by a value that depends only on its position. Go from the last byte to the
	// first, and compute which change of that byte would cause the difference.
	var tops [256]byte // indices of castagnoli by the highest byte of the entry, which is unique
	for i, x := range castagnoli {
		tops[x>>24] = byte(i)
	}
	diff := sum ^ bits.RotateLeft32(stored-0xa282ead8, 15)
	for i := n - 1; i >= 6; i-- {
		top := tops[diff>>24]
		x := diff ^ castagnoli[top] // shifted by a byte; zero if this is the changed byte
		if x == 0 && bits.OnesCount8(top) == 1 {
			return s.repaired(b[:n], i, top)
		}
		diff = x<<8 | uint32(top)
	}
	return false
}

// repaired reports whether b would be a valid chunk of this log if b[i] were XORed with x.
func (s *logScan) repaired(b []byte, i int, x byte) bool {
	whole := slices.Clone(b)
	whole[i] ^= x
	c, ok := s.own(whole, 0)
	return ok && c.size == len(b)
}

// torn returns the offset and the size of the torn tail, which is ignored when the store is opened. The size is a best
// estimate, and is 0 if nothing is torn.
func (s *logScan) torn() (from, n int64) {
	switch {
	case s.bad < 0 && s.part: // the file ends inside a record
		return s.start, s.block - s.start
	case s.bad < 0:
		return 0, 0
	}
	end := s.bad
	if s.span > 0 {
		end = s.span
	} else if !s.older && s.rest > end {
		end = s.rest
	}
	from = s.bad
	if s.part {
		from = s.start
	}
	return from, end - from
}

// readable returns the size of the valid part.
func (s *logScan) readable() uint64 {
	if s.bad >= 0 {
		return uint64(s.bad)
	}
	return uint64(s.block)
}

// zeroed reports whether the file has bytes, and all of them are null.
func (s *logScan) zeroed() bool { return s.bad == 0 && s.rest == 0 && s.damage == "" }

// requireEnd marks the log as damaged if it lacks the end marker. Only the last log may be open, or end with a torn
// record.
func (s *logScan) requireEnd() {
	if s.damage != "" || s.closed || s.records == 0 {
		return
	}
	s.damage = whatUnended
	if s.bad < 0 {
		s.bad = s.block
	}
}

// err returns the damage as an error, or nil.
func (s *logScan) err() error {
	if s.damage == "" {
		return nil
	}
	return &DamageError{File: s.name, Offset: s.bad, What: s.damage}
}
