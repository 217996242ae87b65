package capture

import (
	"encoding/binary"
	"fmt"
	"time"
)

// pcapHeader holds what the header of a pcap file says about all records.
type pcapHeader struct {
	link  LinkType
	nano  bool // times have nanoseconds instead of microseconds
	extra int  // bytes after each record header, in the variants of old Linux distributions and of Nokia
}

// pcapMagic recognizes the first four bytes of a pcap file.
func pcapMagic(b []byte) (order binary.ByteOrder, h pcapHeader, known bool) {
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		switch order.Uint32(b) {
		case 0xA1B2C3D4:
			return order, pcapHeader{}, true
		case 0xA1B23C4D:
			return order, pcapHeader{nano: true}, true
		case 0xA1B2CD34:
			return order, pcapHeader{extra: 8}, true
		}
	}
	return nil, pcapHeader{}, false
}

func (c *Reader) readPcapHeader() error {
	var b [24]byte
	if err := c.header(b[:]); err != nil {
		return orFormat(err)
	}
	order, h, _ := pcapMagic(b[:])
	if major := order.Uint16(b[4:]); major != 2 {
		return fmt.Errorf("the file has pcap version %d instead of 2: %s", major, convert)
	}
	c.order = order
	c.pcap = h
	c.pcap.link = LinkType(order.Uint32(b[20:]) & 0xFFFF) // the upper bits describe the checksum of frames
	start, _ := c.in.Peek(c.in.Buffered())                // a pipe must not wait for more
	if _, ok := c.fit(start, h.extra); !ok {
		for extra := 0; extra <= maxExtra; extra += 4 {
			if records, ok := c.fit(start, extra); ok && records > 1 {
				c.pcap.extra = extra
				break
			}
		}
	}
	return nil
}

// maxExtra is the maximum number of bytes that a pcap variant adds to each record header.
const maxExtra = 12

// fit tests whether the records in b match a pcap variant. Several variants share a magic number, but differ in the
// length of the record header. The parameter extra is the number of bytes that the variant adds to that header. fit
// returns the number of plausible records, and whether all records were plausible.
func (c *Reader) fit(b []byte, extra int) (records int, ok bool) {
	const maxFrame = 256 << 10
	for ; len(b) >= 16; records++ {
		captured := c.order.Uint32(b[8:])
		size := c.order.Uint32(b[12:])
		validSize := captured > 0 && captured <= size && size <= maxFrame
		validTime := c.pcap.nano || c.order.Uint32(b[4:]) < 1e6
		if !validSize || !validTime {
			return records, false
		}
		b = b[min(len(b), 16+extra+int(captured)):]
	}
	return records, true
}

func (c *Reader) nextPcap() (Record, error) {
	var b [16 + maxExtra]byte
	if err := c.header(b[:16+c.pcap.extra]); err != nil {
		return Record{}, err
	}
	fraction := int64(c.order.Uint32(b[4:]))
	if !c.pcap.nano {
		fraction *= 1000
	}
	data, err := c.read(int(c.order.Uint32(b[8:])))
	if err != nil {
		return Record{}, err
	}
	return Record{
		Time: time.Unix(int64(c.order.Uint32(b[0:])), fraction),
		Link: c.pcap.link,
		Data: data,
		Size: frameSize(c.order.Uint32(b[12:])),
	}, nil
}
