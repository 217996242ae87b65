// Package capture reads and writes files of captured frames: pcap and pcapng, also compressed with gzip. It reads them
// as streams with bounded memory, and does not look into the frames.
//
// Start with NewReader in this file and Writer in write.go.
package capture

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"time"
)

// LinkType says how a frame begins. The numbers are those of pcap's LINKTYPE_ list.
type LinkType uint32

// The link types that package tcp understands.
const (
	Null     LinkType = 0   // loopback of BSD and macOS, address family in the byte order of the machine
	Ethernet LinkType = 1   // also Wi-Fi and loopback on Linux
	Raw      LinkType = 101 // IPv4 or IPv6 without a header of the link
	Loop     LinkType = 108 // loopback of OpenBSD, address family in network byte order
	Linux    LinkType = 113 // "cooked" capture of Linux, such as of all interfaces
	IPv4     LinkType = 228
	IPv6     LinkType = 229
	Linux2   LinkType = 276 // "cooked" capture, version 2
)

// Record is one captured frame.
type Record struct {
	Time time.Time // zero if the file has no time for the frame
	Link LinkType
	Data []byte // valid until the next call of Next
	Size int    // of the frame on the wire, which may be longer than Data
}

// maxRecord is the largest frame or block that is read, in bytes. Captures have up to 256 KiB a frame.
const maxRecord = 16 << 20

// ErrFormat means that a file is neither pcap nor pcapng.
var ErrFormat = errors.New("not a capture file of the formats pcap or pcapng")

// Reader reads the records of a capture file.
type Reader struct {
	// Secrets, if set, is called with the TLS key log that a pcapng file contains. The bytes are only valid during the
	// call.
	Secrets func(keylog []byte)

	in     *bufio.Reader
	order  binary.ByteOrder
	record func() (Record, error) // reads one record of the format
	buf    bytes.Buffer           // the current record or block
	pcap   pcapHeader
	ng     []ngInterface // the interfaces of the current section
}

// IsCapture reports whether a file that begins with these bytes, at least four, is a capture file.
func IsCapture(start []byte) bool {
	if len(start) < 4 {
		return false
	}
	_, _, known := pcapMagic(start)
	return known || isGzip(start) || binary.BigEndian.Uint32(start) == blockSection
}

func isGzip(start []byte) bool { return start[0] == 0x1F && start[1] == 0x8B }

// NewReader reads the header of a capture file. It returns ErrFormat for other files.
func NewReader(r io.Reader) (*Reader, error) {
	c := &Reader{in: bufio.NewReaderSize(r, 64<<10)}
	start, err := c.in.Peek(4)
	if err == nil && isGzip(start) {
		z, err := gzip.NewReader(c.in)
		if err != nil {
			return nil, fmt.Errorf("read gzip: %w", err)
		}
		c.in = bufio.NewReaderSize(z, 64<<10)
		start, err = c.in.Peek(4)
		if err != nil {
			return nil, orFormat(err)
		}
	}
	if len(start) < 4 {
		return nil, orFormat(err)
	}
	if binary.BigEndian.Uint32(start) == blockSection {
		c.record = c.nextBlock
		return c, nil
	}
	if err := c.readPcapHeader(); err != nil {
		return nil, err
	}
	c.record = c.nextPcap
	return c, nil
}

// orFormat returns ErrFormat for a file that is too short for any format.
func orFormat(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return ErrFormat
	}
	return err
}

// Next returns the next record. At the end of the file the error is io.EOF. It is io.ErrUnexpectedEOF if the file ends
// inside a record, as it does if the capturing program was killed.
func (c *Reader) Next() (Record, error) { return c.record() }

// read reads the next n bytes into the buffer of the Reader. Memory grows with the bytes that arrive, and not with what
// a damaged file promises.
func (c *Reader) read(n int) ([]byte, error) {
	if n < 0 || n > maxRecord {
		return nil, fmt.Errorf("a record of %d bytes: the file is damaged", uint32(n))
	}
	c.buf.Reset()
	_, err := io.CopyN(&c.buf, c.in, int64(n))
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	return c.buf.Bytes(), err
}

// frameSize returns the size that a file claims for a frame on the wire, up to maxRecord.
func frameSize(claimed uint32) int { return int(min(claimed, maxRecord)) }

// header reads exactly len(b) bytes. The error is io.EOF if there are none.
func (c *Reader) header(b []byte) error {
	_, err := io.ReadFull(c.in, b)
	return err
}
