package capture

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"math/bits"
	"time"
)

// The pcapng block types that are read. Blocks of any other type are skipped.
const (
	blockSection   = 0x0A0D0D0A // the same in both byte orders
	blockInterface = 1
	blockOldPacket = 2
	blockSimple    = 3
	blockSecrets   = 0x0A
	blockPacket    = 6
)

const (
	sectionMagic  = 0x1A2B3C4D
	secretsTLS    = 0x544C534B // "TLSK"
	optionEnd     = 0
	optionTimeRes = 9
	optionTimeOff = 14
)

// maxInterfaces limits the interfaces of a section.
const maxInterfaces = 10_000

// ngInterface describes a capture interface in a section of a pcapng file.
type ngInterface struct {
	link   LinkType
	snap   uint32 // the longest captured part of a frame; 0 means no limit
	ticks  uint64 // of time stamps, in a second
	offset int64  // seconds to add to time stamps
}

var errBlock = errors.New("a pcapng block is shorter than its contents: the file is damaged")

// nextBlock reads blocks up to the next one with a frame.
func (c *Reader) nextBlock() (Record, error) {
	for {
		kind, body, err := c.block()
		if err != nil {
			return Record{}, err
		}
		switch kind {
		case blockInterface:
			err = c.addInterface(body)
		case blockSecrets:
			err = c.secrets(body)
		case blockPacket, blockOldPacket:
			return c.packetBlock(kind, body)
		case blockSimple:
			return c.simpleBlock(body)
		}
		if err != nil {
			return Record{}, err
		}
	}
}

// block reads the next block. The header of a section sets the byte order for all that follows.
func (c *Reader) block() (kind uint32, body []byte, err error) {
	var b [12]byte
	if err := c.header(b[:8]); err != nil {
		return 0, nil, err
	}
	rest := 8 // bytes of the block that were read already
	if binary.BigEndian.Uint32(b[:]) == blockSection {
		if err := c.header(b[8:]); err != nil {
			return 0, nil, io.ErrUnexpectedEOF
		}
		rest = 12
		switch {
		case binary.LittleEndian.Uint32(b[8:]) == sectionMagic:
			c.order = binary.LittleEndian
		case binary.BigEndian.Uint32(b[8:]) == sectionMagic:
			c.order = binary.BigEndian
		default:
			return 0, nil, ErrFormat
		}
		c.ng = nil
	}
	size := c.order.Uint32(b[4:])
	if size < uint32(rest)+4 || size%4 != 0 || size > maxRecord {
		return 0, nil, fmt.Errorf("a pcapng block of %d bytes: the file is damaged", size)
	}
	body, err = c.read(int(size) - rest)
	if err != nil {
		return 0, nil, err
	}
	return c.order.Uint32(b[:]), body[:len(body)-4], nil // without the repeated length
}

func (c *Reader) addInterface(b []byte) error {
	if len(b) < 8 {
		return errBlock
	}
	if len(c.ng) == maxInterfaces {
		return fmt.Errorf("more than %d interfaces in a section", maxInterfaces)
	}
	i := ngInterface{link: LinkType(c.order.Uint16(b)), snap: c.order.Uint32(b[4:]), ticks: 1e6}
	for b = b[8:]; len(b) >= 4; {
		code := c.order.Uint16(b)
		n := int(c.order.Uint16(b[2:]))
		padded := 4 + (n+3)&^3
		if code == optionEnd || padded > len(b) {
			break
		}
		switch value := b[4 : 4+n]; {
		case code == optionTimeRes && n == 1:
			var err error
			if i.ticks, err = ticks(value[0]); err != nil {
				return err
			}
		case code == optionTimeOff && n == 8:
			i.offset = int64(c.order.Uint64(value))
		}
		b = b[padded:]
	}
	c.ng = append(c.ng, i)
	return nil
}

// ticks converts a pcapng if_tsresol value to timestamp units per second. With n as the low seven bits of the value,
// the result is 2^n if the highest bit is set, and otherwise 10^n.
func ticks(resolution byte) (uint64, error) {
	power := int(resolution & 0x7F)
	if resolution&0x80 != 0 && power < 64 {
		return 1 << power, nil
	}
	if resolution&0x80 != 0 || power > 19 {
		return 0, fmt.Errorf("the time resolution 0x%02X is not supported", resolution)
	}
	return uint64(math.Pow10(power)), nil // exact up to 10^22
}

// time converts a time stamp.
func (i ngInterface) time(high, low uint32) time.Time {
	stamp := uint64(high)<<32 | uint64(low)
	upper, lower := bits.Mul64(stamp%i.ticks, 1e9)
	nano, _ := bits.Div64(upper, lower, i.ticks)
	return time.Unix(int64(stamp/i.ticks)+i.offset, int64(nano))
}

func (c *Reader) packetBlock(kind uint32, b []byte) (Record, error) {
	if len(b) < 20 {
		return Record{}, errBlock
	}
	at := c.order.Uint32(b)
	if kind == blockOldPacket {
		at = uint32(c.order.Uint16(b))
	}
	if at >= uint32(len(c.ng)) {
		return Record{}, fmt.Errorf("a frame of interface %d, which the file does not describe", at)
	}
	n := c.order.Uint32(b[12:])
	if uint64(n) > uint64(len(b)-20) {
		return Record{}, errBlock
	}
	i := c.ng[at]
	return Record{
		Time: i.time(c.order.Uint32(b[4:]), c.order.Uint32(b[8:])),
		Link: i.link,
		Data: b[20 : 20+n],
		Size: frameSize(c.order.Uint32(b[16:])),
	}, nil
}

// simpleBlock decodes a pcapng Simple Packet Block. Such a block has no timestamp, and always belongs to the first
// interface.
func (c *Reader) simpleBlock(b []byte) (Record, error) {
	if len(b) < 4 || len(c.ng) == 0 {
		return Record{}, errBlock
	}
	size := c.order.Uint32(b)
	n := min(size, uint32(len(b)-4))
	if snap := c.ng[0].snap; snap != 0 {
		n = min(n, snap)
	}
	return Record{Link: c.ng[0].link, Data: b[4 : 4+n], Size: frameSize(size)}, nil
}

func (c *Reader) secrets(b []byte) error {
	if len(b) < 8 {
		return errBlock
	}
	n := c.order.Uint32(b[4:])
	if uint64(n) > uint64(len(b)-8) {
		return errBlock
	}
	if c.order.Uint32(b) == secretsTLS && c.Secrets != nil {
		c.Secrets(b[8 : 8+n])
	}
	return nil
}
