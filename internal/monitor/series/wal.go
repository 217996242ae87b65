package series

import (
	"bufio"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// wal is a write-ahead log: a file with results that are not in the database yet. Append writes to it, so that a
// crash of the program loses nothing.
type wal struct {
	number uint32
	f      *os.File
	size   int64 // of complete records
}

const (
	inboxName  = "inbox-"
	headLength = 8        // length and checksum of a record
	maxRecord  = 64 << 20 // maximum size in bytes; more indicates damage
)

func inboxPath(dir string, number uint32) string {
	return filepath.Join(dir, inboxName+strconv.FormatUint(uint64(number), 10))
}

func newInbox(dir string, number uint32) (*wal, error) {
	f, err := os.OpenFile(inboxPath(dir, number), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	return &wal{number: number, f: f}, nil
}

// appendRecord appends a write-ahead log record for a result to b. The record contains the names of the probe and
// location, because the series may not be in the database yet.
func appendRecord(b []byte, of Series, hour uint32, w row) []byte {
	at := len(b)
	b = append(b, make([]byte, headLength)...)
	b = appendText(appendText(b, of.Probe), of.Location)
	b = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(b, hour), w.at)
	b = append(b, w.b...)
	body := b[at+headLength:]
	binary.BigEndian.PutUint32(b[at:], uint32(len(body)))
	binary.BigEndian.PutUint32(b[at+4:], crc32.Checksum(body, crc32.MakeTable(crc32.Castagnoli)))
	return b
}

// write adds records. If writing fails, it removes partial records.
func (x *wal) write(b []byte) error {
	if _, err := x.f.WriteAt(b, x.size); err != nil {
		return errors.Join(err, x.f.Truncate(x.size))
	}
	x.size += int64(len(b))
	return nil
}

// drop removes the file after its content was moved to the database.
func (x *wal) drop() error {
	return errors.Join(x.f.Close(), os.Remove(x.f.Name()))
}

// listWALs returns the numbers of the logs in a folder.
func listWALs(dir string) (numbers []uint32, err error) {
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, f := range files {
		if n, ok := strings.CutPrefix(f.Name(), inboxName); ok {
			if n, err := strconv.ParseUint(n, 10, 32); err == nil {
				numbers = append(numbers, uint32(n))
			}
		}
	}
	return numbers, nil
}

// readWAL calls f for each result in a write-ahead log. A power failure can leave an incomplete record. readWAL stops
// there, and returns the number of unread bytes.
//
// It limits the size of each record, but accepts a log of any size, because a log keeps growing while checkpoints fail.
func readWAL(path string, f func(of Series, hour uint32, w row)) (torn int64, err error) {
	file, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer file.Close() //nolint:errcheck // it was only read
	info, err := file.Stat()
	if err != nil {
		return 0, err
	}
	in := bufio.NewReaderSize(file, 64<<10)
	left := info.Size()
	var head [headLength]byte
	for left >= headLength {
		if _, err := io.ReadFull(in, head[:]); err != nil {
			return 0, err
		}
		n := int64(binary.BigEndian.Uint32(head[:]))
		if n > maxRecord || n > left-headLength {
			break
		}
		body := make([]byte, n) // f keeps it
		if _, err := io.ReadFull(in, body); err != nil {
			return 0, err
		}
		r := reader{b: body}
		of := Series{r.text(), r.text()}
		at := r.bytes(8)
		if r.bad || crc32.Checksum(body, crc32.MakeTable(crc32.Castagnoli)) != binary.BigEndian.Uint32(head[4:]) {
			break
		}
		f(of, binary.BigEndian.Uint32(at), row{binary.BigEndian.Uint32(at[4:]), r.b})
		left -= headLength + n
	}
	return left, nil
}
