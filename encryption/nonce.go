package encryption

import (
	"crypto/rand"
	"encoding/binary"
)

// series is a sender with a range of numbers for its messages. Together they determine the nonce, so no pair may be
// used twice. A key file can be copied or restored, and a clock can repeat itself. So a series begins at random, and is
// only ever kept in memory.
//
// Readers remember each sender, and can only order the messages of one. So programs share a series where the system has
// memory that outlives them; see reserveShared.
type series struct {
	sender    uint32 // added to the device's number
	next, end uint64
}

// newSeries returns a series with 77 random bits: 30 for the sender, and 47 for the first number.
func newSeries() series {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return series{sender: randomNumber(), next: binary.BigEndian.Uint64(b[:]) & (maxCounter >> 1), end: maxCounter + 1}
}

// number returns the header of the next message. offset is added to the sender.
func (d *Device) number(key *Key, offset uint32) header {
	s := &d.series
	if s.next == s.end {
		var shared bool
		if *s, shared = reserveShared(d.seriesFile); !shared {
			*s = newSeries()
		}
	}
	s.next++
	return header{key: key.ID, sender: (key.Sender+s.sender)%pageSender + offset, counter: s.next - 1}
}
