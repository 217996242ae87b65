package capture

import (
	"encoding/binary"
	"io"
	"slices"
	"time"
)

// Writer writes a pcapng file with nanosecond timestamps. It does not buffer: each record goes out in a single Write,
// so that a program reading from a pipe sees it at once.
type Writer struct {
	to    io.Writer
	links []LinkType // of the interfaces that are written
	buf   []byte
}

// NewWriter writes the header of the file.
func NewWriter(w io.Writer) (*Writer, error) {
	c := &Writer{to: w}
	const version, unknownLength = 1, "\xFF\xFF\xFF\xFF\xFF\xFF\xFF\xFF"
	return c, c.block(blockSection, []uint32{sectionMagic, version}, []byte(unknownLength))
}

// Write writes one frame. If r.Size exceeds len(r.Data), the frame is recorded as truncated.
func (c *Writer) Write(r Record) error {
	at := slices.Index(c.links, r.Link)
	if at < 0 {
		at = len(c.links)
		if err := c.addInterface(r.Link); err != nil {
			return err
		}
	}
	var stamp uint64
	if r.Time.After(time.Unix(0, 0)) {
		stamp = uint64(r.Time.UnixNano())
	}
	fields := []uint32{uint32(at), uint32(stamp >> 32), uint32(stamp), uint32(len(r.Data)), uint32(max(r.Size, len(r.Data)))}
	return c.block(blockPacket, fields, r.Data)
}

func (c *Writer) addInterface(l LinkType) error {
	c.links = append(c.links, l)
	const anyLength, nanoseconds = 0, 9
	options := []byte{optionTimeRes, 0, 1, 0, nanoseconds, 0, 0, 0, optionEnd, 0, 0, 0}
	return c.block(blockInterface, []uint32{uint32(l), anyLength}, options)
}

// block writes a block: its type and length, the fixed fields, the data padded to 32 bits, and the length again.
func (c *Writer) block(kind uint32, fields []uint32, data []byte) error {
	padding := -len(data) & 3
	size := uint32(12 + 4*len(fields) + len(data) + padding)
	c.buf = binary.LittleEndian.AppendUint32(c.buf[:0], kind)
	c.buf = binary.LittleEndian.AppendUint32(c.buf, size)
	for _, v := range fields {
		c.buf = binary.LittleEndian.AppendUint32(c.buf, v)
	}
	c.buf = append(c.buf, data...)
	c.buf = append(c.buf, make([]byte, padding)...)
	c.buf = binary.LittleEndian.AppendUint32(c.buf, size)
	_, err := c.to.Write(c.buf)
	return err
}
