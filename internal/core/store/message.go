package store

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/myelin-mqtt/myelin/packet"
)

// ErrDamaged means that a record is truncated or contains an impossible value.
var ErrDamaged = errors.New("damaged record")

// ParseMessage decodes a stored message, which consists of Publish.Bytes followed by Publish.Note. The result does not
// refer to stored.
func ParseMessage(stored []byte, v packet.Version) (*packet.Publish, error) {
	n, hdr, err := packet.Frame(stored, math.MaxInt32)
	b := stored[:n]
	note := stored[n:]
	switch {
	case err != nil:
		return nil, fmt.Errorf("damaged message: %w", err)
	case n == 0 || (len(note) > 0 && !isStamp(note)) || packet.FrameType(b) != packet.PUBLISH:
		return nil, ErrDamaged
	}
	i := hdr + 2
	if len(b) >= i {
		i += int(binary.BigEndian.Uint16(b[hdr:]))
	}
	// Messages that were never sent have packet identifier 0, which Parse rejects.
	unsent := b[0]&6 != 0 && len(b) >= i+2 && binary.BigEndian.Uint16(b[i:]) == 0
	if unsent || len(note) == 0 { // otherwise KeepWithNote makes the copy
		b = bytes.Clone(b)
	}
	if unsent {
		binary.BigEndian.PutUint16(b[i:], 1)
	}
	m := new(packet.Publish)
	if err := m.Parse(b, hdr, v); err != nil {
		return nil, fmt.Errorf("damaged message: %w", err)
	}
	if len(note) > 0 {
		return m.KeepWithNote(0, note), nil
	}
	return m, nil
}

func isStamp(note []byte) bool {
	_, ok := ParseStamp(note)
	return ok
}
