// Package mosquittodb imports mosquitto.db, in which Mosquitto saves retained messages, sessions and their queues, into
// the data directory of a broker.
//
// The file is a sequence of records after a short header. Messages come first, then each session with references to its
// queued messages, then subscriptions, then references to the retained messages. So it is read twice: first to build an
// index of all records, then to write the data. Payloads are not kept in memory. Start with Import; record.go describes
// the layout.
package mosquittodb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/myelin-mqtt/myelin/packet"
)

// FileError is returned for a file that cannot be imported at all.
type FileError struct {
	What string
	Hint string // may be empty
}

// Error implements error.
func (e *FileError) Error() string { return e.What }

// magic is the beginning of each file. It is followed by a checksum, which is always 0, and the version of the format.
const magic = "\x00\xb5\x00mosquitto db"

const headSize = len(magic) + 4 + 4

// placeHint names the usual places of the file.
const placeHint = "the file is usually /var/lib/mosquitto/mosquitto.db; persistence_location in mosquitto.conf says where it is"

// saveHint explains how to get a complete file.
const saveHint = "stop Mosquitto, which makes it save the file, or send it SIGUSR1, and import that file"

// otherFormats lists file formats that users may try to import by mistake.
var otherFormats = []struct{ magic, what, hint string }{
	{"SQLite format 3\x00", "it is a Mosquitto persist-sqlite database, and only files written by `persistence true` can be imported",
		"a bridge from the running Mosquitto copies the retained messages, see docs/reference/mosquitto.md; sessions are not copied"},
	{"\x1f\x8b", "it is compressed", "unpack it with gunzip first"},
	{"BZh", "it is compressed", "unpack it with bunzip2 first"},
	{"\xfd7zXZ", "it is compressed", "unpack it with unxz first"},
	{"\x28\xb5\x2f\xfd", "it is compressed", "unpack it with unzstd first"},
	{"PK\x03\x04", "it is a ZIP archive", "unpack it first"},
}

// file is an open mosquitto.db.
type file struct {
	r       io.ReaderAt
	size    int64
	version uint32
	window  []byte // the part of the file from start that is in memory
	start   int64
}

// openFile opens a mosquitto.db and checks its header.
func openFile(name string) (*file, *os.File, error) {
	fi, err := os.Stat(name) // checked first, because opening a pipe would wait for its writer
	switch {
	case err != nil:
		return nil, nil, pathError(err)
	case fi.IsDir():
		return nil, nil, &FileError{
			"it is a directory",
			"specify the file inside it, which is mosquitto.db unless persistence_file says otherwise",
		}
	case !fi.Mode().IsRegular():
		return nil, nil, &FileError{"it is not a regular file", "copy its contents to a file first"}
	}
	o, err := os.Open(name)
	if err != nil {
		return nil, nil, pathError(err)
	}
	f, err := newFile(o, fi.Size())
	if err != nil {
		return nil, nil, errors.Join(err, o.Close())
	}
	return f, o, nil
}

// pathError adds a hint to an error about the given path.
func pathError(err error) error {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return &FileError{"there is no such file", placeHint}
	case errors.Is(err, fs.ErrPermission):
		return &FileError{"this user may not read it", "run this with sudo; the data directory keeps its owner"}
	}
	return err
}

func newFile(r io.ReaderAt, size int64) (*file, error) {
	f := &file{r: r, size: size}
	if size == 0 {
		return nil, &FileError{What: "it is empty", Hint: saveHint}
	}
	head, err := f.read(0, int(min(size, int64(headSize))), 0)
	if err != nil {
		return nil, err
	}
	for _, o := range otherFormats {
		if bytes.HasPrefix(head, []byte(o.magic)) {
			return nil, &FileError{What: o.what, Hint: o.hint}
		}
	}
	switch {
	case !bytes.HasPrefix(head, []byte(magic[:min(len(magic), len(head))])):
		return nil, &FileError{What: "it is not a Mosquitto database", Hint: placeHint}
	case len(head) < headSize:
		return nil, &FileError{What: "it is truncated within its first bytes", Hint: saveHint}
	}
	switch f.version = binary.BigEndian.Uint32(head[headSize-4:]); {
	case f.version < 5:
		return nil, &FileError{
			What: fmt.Sprintf("it has format version %d (Mosquitto 1.5 or older), but Myelin supports versions 5 and 6", f.version),
			Hint: "start Mosquitto 2 once with this file and stop it: this converts the file to version 6",
		}
	case f.version > 6:
		return nil, &FileError{
			What: fmt.Sprintf("it has format version %d, but Myelin supports versions 5 and 6", f.version),
			Hint: "a newer version of Myelin may support it",
		}
	}
	return f, nil
}

// read returns n bytes at the given offset. They are valid until the next call. If they are not buffered, it reads up
// to max(n, ahead) bytes into the buffer.
func (f *file) read(at int64, n, ahead int) ([]byte, error) {
	if i := at - f.start; i >= 0 && i+int64(n) <= int64(len(f.window)) {
		return f.window[i : i+int64(n)], nil
	}
	size := int(min(int64(max(n, ahead)), f.size-at))
	if cap(f.window) < size {
		f.window = make([]byte, size)
	}
	f.window = f.window[:size]
	f.start = at
	if got, err := f.r.ReadAt(f.window, at); got < size {
		f.window = f.window[:0]
		if errors.Is(err, io.EOF) {
			err = errors.New("the file shrank while it was being read")
		}
		return nil, fmt.Errorf("read at byte %d: %w", at, err)
	}
	return f.window[:n], nil
}

// Read-ahead sizes in bytes, for sequential scans and for reading a single record.
const (
	sequential = 256 << 10
	random     = 4 << 10
)

// recordHead is the size of a record's header: its kind and the length of the rest.
const recordHead = 8

// maxRecord is the maximum size of a record: the largest message with the longest names.
const maxRecord = packet.MaxRemaining + 4<<16

// head reads the header of the record at an offset.
func (f *file) head(at int64, ahead int) (kind uint32, size int64, err error) {
	b, err := f.read(at, recordHead, ahead)
	if err != nil {
		return 0, 0, err
	}
	return binary.BigEndian.Uint32(b), int64(binary.BigEndian.Uint32(b[4:])), nil
}

// record reads the record at an offset. A failure is stored in the record's err field.
func (f *file) record(at int64, ahead int) *record {
	r := &record{at: at}
	left := f.size - at - recordHead
	if left < 0 {
		r.fail("the file is truncated")
		return r
	}
	var n int64
	switch r.kind, n, r.err = f.head(at, ahead); {
	case r.err != nil:
	case n > left:
		r.fail("a record has %d bytes, and the file ends after %d", n, left)
	case n > maxRecord:
		r.fail("a record has %d bytes, more than any message", n)
	default:
		r.body, r.err = f.read(at+recordHead, int(n), ahead)
	}
	return r
}
