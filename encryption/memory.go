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

// replayLog is a file that records which messages were processed, so that replays are detected after a restart. The
// file starts with a summary of the earlier history, followed by one record per message. mu guards all fields.
type replayLog struct {
	mu          sync.Mutex
	name        string
	file        *os.File
	size        int64        // size of the file
	summary     int64        // size of the summary
	replayGuard *replayGuard // the state that the file describes
	err         error        // first write error
}

// record is an entry in the replay log: 28 bytes and their checksum, big endian. The bytes are the kind, a zero byte,
// and then key (2 bytes), sender (4), number (8), value (8) and time (4). Unknown and damaged records are ignored.
type record struct {
	kind byte
	sender
	number, value uint64
	at            int64
}

// The kinds of records in the replay log. The comment on each kind says what the record's number and value fields hold.
const (
	recordLive     = 1 // a message: its number, and the hash of its topic
	recordRetained = 2 // the same for a retained message
	recordBlock    = 3 // an entry of seen.blocks: number/64, and 64 bits
	recordFloor    = 4 // seen.floor, and no value
	recordLast     = 5 // an entry of replayGuard.topics: the message's number, and the hash of the topic
)

const (
	recordBytes = 32
	// slack delays compaction: the file is compacted when it exceeds twice the size of its summary plus slack bytes.
	slack = 1 << 20
	// maxReplayLog limits the size of the file. The limits of a replayGuard keep the file below a third of this size.
	maxReplayLog = 256 << 20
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

// apply updates the guard with a record from the replay log.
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

// summarize encodes the guard's state as a sequence of records.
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

// openReplayLog opens or creates the replay log with the given name. It applies the existing records both to the log's
// own guard and to the guard passed in.
func openReplayLog(name string, also *replayGuard) (*replayLog, error) {
	b, err := readable.File(name, maxReplayLog)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	m := &replayLog{name: name, replayGuard: newReplayGuard()}
	for ; len(b) >= recordBytes; b = b[recordBytes:] {
		if r, ok := parseRecord(b); ok {
			m.replayGuard.apply(r)
			also.apply(r)
		}
	}
	return m, m.compact()
}

// compact replaces the file by a summary.
func (m *replayLog) compact() error {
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
func (m *replayLog) add(r record) {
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
func (m *replayLog) Close() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.file == nil {
		return m.err
	}
	err := m.file.Close()
	m.file = nil
	return errors.Join(m.err, err)
}

// Remember makes replay detection survive a restart. It loads the numbers of earlier messages from file, creating the
// file if necessary, and then records each processed message there until the returned Closer is closed. A client whose
// Store is a *client.File calls Remember itself.
func (d *Device) Remember(file string) (io.Closer, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	m, err := openReplayLog(file, d.replayGuard)
	if err != nil {
		return nil, fmt.Errorf("read which messages were received before: %w", err)
	}
	d.replayLog.Store(m)
	return m, nil
}

// Done marks a message as processed. Pass the same arguments as to Open. Only messages marked in this way count as
// replays after a restart, so no message is lost if the program exits between Open and Done.
func (d *Device) Done(topic string, payload []byte, retained bool) {
	m := d.replayLog.Load()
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
