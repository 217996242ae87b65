package capture

import (
	"encoding/binary"
	"io"
	"time"
)

// Writer writes a pcapng file with times in nanoseconds. Each record is one Write, so that a reader of a pipe sees it
// at once.
type Writer struct {
	to    io.Writer
	links []LinkType // of the interfaces that are written
	buf   []byte
}

// NewWriter writes the header of the file.
func NewWriter(w io.Writer) (*Writer, error) {
	c := &Writer{to: w}
	c.begin(blockSection)
	c.u32(sectionMagic)
	c.u32(1)                                                     // version 1.0
	c.buf = append(c.buf, "\xFF\xFF\xFF\xFF\xFF\xFF\xFF\xFF"...) // the length of the section is not known
	return c, c.end()
}

// Write writes one frame. Data is the whole frame, unless Size is larger.
func (c *Writer) Write(r Record) error {
	at := -1
	for i, l := range c.links {
		if l == r.Link {
			at = i
		}
	}
	if at < 0 {
		at = len(c.links)
		if err := c.addInterface(r.Link); err != nil {
			return err
		}
	}
	var stamp uint64
	if !r.Time.IsZero() && r.Time.After(time.Unix(0, 0)) {
		stamp = uint64(r.Time.UnixNano())
	}
	c.begin(blockPacket)
	c.u32(uint32(at))
	c.u32(uint32(stamp >> 32))
	c.u32(uint32(stamp))
	c.u32(uint32(len(r.Data)))
	c.u32(uint32(max(r.Size, len(r.Data))))
	c.buf = append(c.buf, r.Data...)
	return c.end()
}

// WriteSecrets writes a TLS key log, which must precede the frames that it decrypts.
func (c *Writer) WriteSecrets(keylog []byte) error {
	c.begin(blockSecrets)
	c.u32(secretsTLS)
	c.u32(uint32(len(keylog)))
	c.buf = append(c.buf, keylog...)
	return c.end()
}

func (c *Writer) addInterface(l LinkType) error {
	c.links = append(c.links, l)
	c.begin(blockInterface)
	c.u32(uint32(l))
	c.u32(0)                                                  // frames of any length
	c.buf = append(c.buf, optionTimeRes, 0, 1, 0, 9, 0, 0, 0) // nanoseconds
	c.u32(optionEnd)
	return c.end()
}

func (c *Writer) u32(v uint32) { c.buf = binary.LittleEndian.AppendUint32(c.buf, v) }

// begin starts a block. Its length is filled in by end.
func (c *Writer) begin(kind uint32) {
	c.buf = c.buf[:0]
	c.u32(kind)
	c.u32(0)
}

func (c *Writer) end() error {
	for len(c.buf)%4 != 0 {
		c.buf = append(c.buf, 0)
	}
	size := uint32(len(c.buf) + 4)
	c.u32(size)
	binary.LittleEndian.PutUint32(c.buf[4:], size)
	_, err := c.to.Write(c.buf)
	return err
}
