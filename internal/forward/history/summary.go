package history

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"io"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// The summary of a file says which blocks have messages of a client, so that a query for a device unpacks few. It is a
// frame that zstd skips, directly before the index. So versions that know no summary read the file, too.
//
//	summary  summaryMagic; size of the rest in 4 bytes, little-endian; CRC-32 of the entries, likewise; entries
//	entry    difference of a key's hash from the one before, number of a block
//
// The key of a message is its publisher's client identifier. A presence message has two keys: its topic and its user.
const (
	summaryMagic = "\x5b\x2a\x4d\x18"
	zstdMagic    = "\x28\xb5\x2f\xfd"
	summaryHead  = len(summaryMagic) + 4 + 4
)

// hashOf returns the 24-bit hash of a key. A collision only makes a query unpack a block in vain.
func hashOf(key string) uint32 { return crc32.ChecksumIEEE([]byte(key)) >> 8 }

// summary collects the summary entries for a new file. Each entry has a key's hash in its upper 32 bits, and a block
// number in its lower 32 bits.
type summary []uint64

func (s *summary) add(r *Record, block uint64) {
	keys := [2]string{r.Client}
	if strings.HasPrefix(r.Topic, store.PresencePrefix) {
		keys = [2]string{r.Topic, userOf(r)}
	}
	for _, key := range keys {
		if key != "" {
			*s = append(*s, uint64(hashOf(key))<<32|block)
		}
	}
}

// userOf returns the user name in a presence message, or "". For speed, it runs the JSON decoder only if the message
// contains escape sequences.
func userOf(r *Record) string {
	if bytes.IndexByte(r.Payload, '\\') < 0 {
		_, rest, _ := bytes.Cut(r.Payload, []byte(`,"user":"`))
		name, _, _ := bytes.Cut(rest, []byte(`"`))
		return string(name)
	}
	p, _ := store.ReadPresence(r.Payload)
	return p.User
}

// Login returns the user in a presence message, and whether the message begins a connection.
func (r *Record) Login() (user string, isOnline bool) {
	return userOf(r), bytes.HasPrefix(r.Payload, []byte(`{"state":"online"`))
}

func (s summary) appendTo(file []byte) []byte {
	slices.Sort(s)
	var entries []byte
	last := uint64(0)
	for _, x := range slices.Compact(s) {
		entries = binary.AppendUvarint(binary.AppendUvarint(entries, x>>32-last), uint64(uint32(x)))
		last = x >> 32
	}
	file = binary.LittleEndian.AppendUint32(append(file, summaryMagic...), uint32(4+len(entries)))
	return append(binary.LittleEndian.AppendUint32(file, crc32.ChecksumIEEE(entries)), entries...)
}

// cutSummary extracts the summary's entries from b, which holds a file's summary and index. found is false for an older
// file without a summary.
func cutSummary(b []byte) (entries []byte, found bool, _ error) {
	if bytes.HasPrefix(b, []byte(zstdMagic)) {
		return nil, false, nil
	}
	if len(b) < summaryHead || !bytes.HasPrefix(b, []byte(summaryMagic)) {
		return nil, false, errDamaged
	}
	end := int64(summaryHead) - 4 + int64(binary.LittleEndian.Uint32(b[4:]))
	if end < int64(summaryHead) || end > int64(len(b)) || crc32.ChecksumIEEE(b[summaryHead:end]) != binary.LittleEndian.Uint32(b[8:]) {
		return nil, false, errDamaged
	}
	return b[summaryHead:end], true, nil
}

// blocksWith uses a file's summary to find the blocks that may contain any of the given key hashes. The hashes must be
// sorted. The result known is false if the file has no readable summary.
func (d *decoder) blocksWith(f io.ReaderAt, size int64, hashes []uint32) (blocks map[uint64]bool, known bool) {
	b, err := findIndex(f, size)
	if err != nil {
		return nil, false
	}
	d.packed = slices.Grow(d.packed[:0], int(b.packed))[:b.packed]
	if _, err := f.ReadAt(d.packed, b.offset); err != nil {
		return nil, false
	}
	entries, known, _ := cutSummary(d.packed) // reading the index reports the damage
	blocks = map[uint64]bool{}
	s := scanner{rest: entries}
	hash := uint64(0)
	for len(s.rest) > 0 && len(hashes) > 0 {
		hash += s.unsigned()
		block := s.unsigned()
		for len(hashes) > 0 && uint64(hashes[0]) < hash {
			hashes = hashes[1:]
		}
		if len(hashes) > 0 && uint64(hashes[0]) == hash {
			blocks[block] = true
		}
	}
	return blocks, known && !s.bad
}
