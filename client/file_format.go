package client

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
)

// Format of the log. It begins with
//
//	magic (8 bytes), version (4), mark (4), seed (4), checksum of the preceding bytes (4)
//
// where mark and seed are random numbers. Then follow groups, one for each Commit:
//
//	mark (4), length of the records (4), their checksum (4), checksum of this header (4), records
//
// The checksum of a group header also covers the seed and the position of the group. Therefore the content of a
// message can never look like a group. A group without records marks a clean shutdown. A record is its kind (1
// byte), followed by the fields of that kind in this order:
//
//	ID (2), Seq (varint), At (varint), length (varint) and bytes of the packet or client identifier
//
// Numbers are little-endian. Checksums are CRC-32C.
const (
	logMagic   = "MYELINCS"
	logVersion = 1
	logHeader  = 24

	groupHeader = 16
	// maxGroup is the size at which a group is closed.
	maxGroup = 16 << 20
	// maxPacket is the maximum size of an MQTT packet, including its fixed header.
	maxPacket = 5 + 268_435_455
	maxClient = math.MaxUint16
	// maxRecords is the maximum size of the records in a group.
	maxRecords = maxGroup + maxPacket + 32

	// keepBuffer is the largest buffer that is reused.
	keepBuffer = 1 << 20
)

// recordNext is used only in the log. Its Seq is State.Next.
const recordNext = RecordKind(255)

// Fields of a record.
const (
	hasID = 1 << iota
	hasSeq
	hasPacket // with At
	hasClient
)

// fields returns the fields of a record of this kind, or 0 if the kind is unknown.
func (k RecordKind) fields() int {
	switch k {
	case RecordMessage:
		return hasSeq | hasPacket
	case RecordSent:
		return hasID | hasSeq
	case RecordReleased, RecordDone, recordNext:
		return hasSeq
	case RecordReceived, RecordForgotten:
		return hasID
	case RecordSession:
		return hasClient
	}
	return 0
}

// check validates a record before it is written.
func (r *Record) check() error {
	switch {
	case r.Kind < RecordMessage || r.Kind > RecordSession:
		return fmt.Errorf("unknown kind of record: %d", r.Kind)
	case len(r.Packet) > maxPacket:
		return fmt.Errorf("the packet of message %d exceeds the maximum packet size: %d bytes", r.Seq, len(r.Packet))
	case len(r.ClientID) > maxClient:
		return fmt.Errorf("the client identifier is too long: %d bytes", len(r.ClientID))
	}
	return nil
}

// appendRecord appends the encoded record. The packet comes last.
func appendRecord(b []byte, r *Record) []byte {
	has := r.Kind.fields()
	b = append(b, byte(r.Kind))
	if has&hasID != 0 {
		b = binary.LittleEndian.AppendUint16(b, r.ID)
	}
	if has&hasSeq != 0 {
		b = binary.AppendUvarint(b, r.Seq)
	}
	if has&hasPacket != 0 {
		b = binary.AppendUvarint(b, uint64(r.At))
		b = binary.AppendUvarint(b, uint64(len(r.Packet)))
		b = append(b, r.Packet...)
	}
	if has&hasClient != 0 {
		b = binary.AppendUvarint(b, uint64(len(r.ClientID)))
		b = append(b, r.ClientID...)
	}
	return b
}

var (
	errRecordKind  = errors.New("a record has an unknown kind")
	errRecordShort = errors.New("a record is incomplete")
	errRecordRange = errors.New("a record contains a number that is too large")
)

// parseRecord decodes the record at the start of b and returns its size. r.Packet is a slice of b.
func parseRecord(b []byte) (r Record, size int, err error) {
	p := recordReader{b: b}
	r.Kind = RecordKind(p.bytes(1)[0])
	has := r.Kind.fields()
	if has == 0 {
		return r, 0, errRecordKind
	}
	if has&hasID != 0 {
		r.ID = binary.LittleEndian.Uint16(p.bytes(2))
	}
	if has&hasSeq != 0 {
		r.Seq = p.uvarint(math.MaxUint64)
	}
	if has&hasPacket != 0 {
		r.At = uint32(p.uvarint(math.MaxUint32))
		r.Packet = p.bytes(int(p.uvarint(maxPacket)))
	}
	if has&hasClient != 0 {
		r.ClientID = string(p.bytes(int(p.uvarint(maxClient))))
	}
	return r, len(b) - len(p.b), p.err
}

// recordReader decodes fields from b. After an error it returns zeros.
type recordReader struct {
	b   []byte
	err error
}

func (p *recordReader) bytes(n int) []byte {
	if n > len(p.b) {
		p.fail(errRecordShort)
		var zeros [2]byte
		return zeros[:min(n, len(zeros))]
	}
	b := p.b[:n:n]
	p.b = p.b[n:]
	return b
}

func (p *recordReader) uvarint(limit uint64) uint64 {
	v, n := binary.Uvarint(p.b)
	switch {
	case n == 0:
		p.fail(errRecordShort)
		return 0
	case n < 0 || v > limit:
		p.fail(errRecordRange)
		return 0
	}
	p.b = p.b[n:]
	return v
}

func (p *recordReader) fail(err error) {
	p.b = nil
	p.err = cmp.Or(p.err, err)
}

// checksum continues a CRC-32C checksum with the bytes b. The parameter before is the checksum of the preceding bytes.
func checksum(before uint32, b []byte) uint32 {
	return crc32.Update(before, crc32.MakeTable(crc32.Castagnoli), b)
}

// logKey holds the two random numbers from a log's header. Every group begins with mark, and seed goes into the
// checksum of every group header.
type logKey struct{ mark, seed uint32 }

// appendHeader appends the header of the log.
func (k logKey) appendHeader(b []byte) []byte {
	at := len(b)
	b = append(b, logMagic...)
	b = binary.LittleEndian.AppendUint32(b, logVersion)
	b = binary.LittleEndian.AppendUint32(b, k.mark)
	b = binary.LittleEndian.AppendUint32(b, k.seed)
	return binary.LittleEndian.AppendUint32(b, checksum(0, b[at:]))
}

// parseHeader decodes the header of the log.
func parseHeader(b []byte) (k logKey, err error) {
	if len(b) < logHeader || string(b[:8]) != logMagic {
		return k, &FileDamageError{Reason: "it is not a session file"}
	}
	// Other versions share only the first 12 bytes.
	if v := binary.LittleEndian.Uint32(b[8:]); v != logVersion {
		return k, &FileFormatError{Version: v}
	}
	if checksum(0, b[:logHeader-4]) != binary.LittleEndian.Uint32(b[logHeader-4:]) {
		return k, &FileDamageError{Reason: "wrong checksum of the file header"}
	}
	return logKey{mark: binary.LittleEndian.Uint32(b[12:]), seed: binary.LittleEndian.Uint32(b[16:])}, nil
}

// seal fills in the header of the group b, which will be written at off.
func (k logKey) seal(b []byte, off int64) {
	records := b[groupHeader:]
	binary.LittleEndian.PutUint32(b, k.mark)
	binary.LittleEndian.PutUint32(b[4:], uint32(len(records)))
	binary.LittleEndian.PutUint32(b[8:], checksum(0, records))
	binary.LittleEndian.PutUint32(b[12:], k.sum(b, off))
}

// sum returns the checksum of a group header.
func (k logKey) sum(header []byte, off int64) uint32 {
	var at [8]byte
	binary.LittleEndian.PutUint64(at[:], uint64(off))
	return checksum(checksum(k.seed, at[:]), header[:groupHeader-4])
}

// parseGroup decodes the group header at the start of b, which was read from off. It returns the size and checksum
// of the records. ok is false if there is no valid header.
func (k logKey) parseGroup(b []byte, off int64) (size int64, sum uint32, ok bool) {
	if binary.LittleEndian.Uint32(b) != k.mark || binary.LittleEndian.Uint32(b[12:]) != k.sum(b, off) {
		return 0, 0, false
	}
	size = int64(binary.LittleEndian.Uint32(b[4:]))
	return size, binary.LittleEndian.Uint32(b[8:]), size <= maxRecords
}
