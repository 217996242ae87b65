package encryption

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/atomicfile"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
)

// memory is a file with the messages that were processed, so that they are recognized after a restart. It is a list of
// records, which begins with a summary.
type memory struct {
	mu          sync.Mutex
	name        string
	file        *os.File
	size        int64        // of the file
	summary     int64        // size of the summary
	replayGuard *replayGuard // what the file says
	err         error        // the first one
}

// record is a line of the file: 28 bytes and their checksum, big endian. The bytes are the kind, a zero byte, and then
// key (2 bytes), sender (4), number (8), value (8) and time (4). Unknown and damaged records are ignored.
type record struct {
	kind byte
	sender
	number, value uint64
	at            int64
}

// Kinds of records, with the meaning of number and value.
const (
	recordLive     = 1 // a message: its number, and the hash of its topic
	recordRetained = 2 // the same for a retained message
	recordBlock    = 3 // history.seen: number/64, and 64 bits
	recordFloor    = 4 // history.seen: the floor
	recordLast     = 5 // history.last: number, and the hash of the topic
)

const (
	recordBytes = 32
	// slack is how much longer than twice its summary a file can be. It is then replaced by a new summary.
	slack = 1 << 20
	// maxMemory limits the size of the file. The limits of a history keep it below a third of this.
	maxMemory = 256 << 20
)

func (r record) append(b []byte) []byte {
	from := len(b)
	b = append(b, r.kind, 0)
	b = binary.BigEndian.AppendUint16(b, r.key)
	b = binary.BigEndian.AppendUint32(b, r.sender.number)
	b = binary.BigEndian.AppendUint64(b, r.number)
	b = binary.BigEndian.AppendUint64(b, r.value)
	b = binary.BigEndian.AppendUint32(b, uint32(r.at))
	return binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b[from:]))
}

func parseRecord(b []byte) (r record, ok bool) {
	r = record{
		kind: b[0], sender: sender{binary.BigEndian.Uint16(b[2:]), binary.BigEndian.Uint32(b[4:])},
		number: binary.BigEndian.Uint64(b[8:]), value: binary.BigEndian.Uint64(b[16:]), at: int64(binary.BigEndian.Uint32(b[24:])),
	}
	return r, binary.BigEndian.Uint32(b[28:]) == crc32.ChecksumIEEE(b[:28])
}

// apply adds what a record says.
func (x *replayGuard) apply(r record) {
	switch r.kind {
	case recordLive, recordRetained:
		x.add(arrived{r.sender, r.number, r.value, r.kind == recordRetained, r.at})
	case recordBlock:
		s := x.numbersOf(r.sender)
		if _, known := s.blocks[r.number]; !known {
			x.blocks++
		}
		s.blocks[r.number] |= r.value
	case recordFloor:
		s := x.numbersOf(r.sender)
		s.floor = max(s.floor, r.number)
	case recordLast:
		x.clock = max(x.clock, r.at)
		x.setLast(arrived{sender: r.sender, counter: r.number, topic: r.value, at: r.at}, false)
	}
}

// summarize returns records with the content of a history.
func (x *replayGuard) summarize() (b []byte) {
	for from, s := range x.senders {
		b = record{kind: recordFloor, sender: from, number: s.floor}.append(b)
		for block, bits := range s.blocks {
			b = record{kind: recordBlock, sender: from, number: block, value: bits}.append(b)
		}
	}
	for topic, all := range x.topics {
		for _, l := range all {
			b = record{kind: recordLast, sender: l.sender, number: l.counter, value: topic, at: l.at}.append(b)
		}
	}
	return b
}

// openMemory reads the file, which may not exist, and also adds its content to another history.
func openMemory(name string, also *replayGuard) (*memory, error) {
	b, err := readable.File(name, maxMemory)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	m := &memory{name: name, replayGuard: newReplayGuard()}
	for ; len(b) >= recordBytes; b = b[recordBytes:] {
		if r, ok := parseRecord(b); ok {
			m.replayGuard.apply(r)
			also.apply(r)
		}
	}
	return m, m.compact()
}

// compact replaces the file by a summary.
func (m *memory) compact() error {
	b := m.replayGuard.summarize()
	err := atomicfile.Replace(m.name, func(f *os.File) error {
		_, err := f.Write(b)
		return err
	})
	if err != nil {
		return err
	}
	f, err := os.OpenFile(m.name, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	if m.file != nil {
		_ = m.file.Close() // it was replaced
	}
	m.file = f
	m.size = int64(len(b))
	m.summary = int64(len(b))
	return nil
}

// add records a message.
func (m *memory) add(r record) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.file == nil {
		return
	}
	m.replayGuard.apply(r)
	n, err := m.file.Write(r.append(nil))
	m.size += int64(n)
	if err != nil || m.size > 2*m.summary+slack {
		err = m.compact() // also repairs an incomplete record
	}
	m.err = cmp.Or(m.err, err)
}

// Close closes the file, and returns the first error since it was opened.
func (m *memory) Close() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.file == nil {
		return m.err
	}
	err := m.file.Close()
	m.file = nil
	return errors.Join(m.err, err)
}

// Remember recognizes messages that were received before the program started. file has their numbers; it is created if
// necessary, and gets those of further messages when they were processed, until the result is closed. A client with a
// *client.File as its Store calls Remember itself.
func (d *Device) Remember(file string) (io.Closer, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	m, err := openMemory(file, d.replayGuard)
	if err != nil {
		return nil, fmt.Errorf("read which messages were received before: %w", err)
	}
	d.memory.Store(m)
	return m, nil
}

// Done says that a message was processed, with the arguments that Open got. Only then is it recognized after a restart,
// so that none is lost if the program ends in between.
func (d *Device) Done(topic string, payload []byte, retained bool) {
	m := d.memory.Load()
	if m == nil {
		return
	}
	h, _, err := parse(payload)
	if err != nil { // it was not encrypted
		return
	}
	r := record{recordLive, sender{h.key, h.sender}, h.counter, topicHash(d.original(topic)), time.Now().Unix()}
	if retained {
		r.kind = recordRetained
	}
	m.add(r)
}
