package encryption

import (
	"crypto/rand"
	"encoding/binary"
)

// series supplies the values from which nonces are built: one sender ID, and a range of message numbers. No combination
// of sender and message number may be used twice. A series therefore starts at random and is never written to disk.
// Neither a stored counter nor the time would be safe, since a key file can be copied or restored, and a clock can be
// set back.
//
// Readers must remember every sender, and can order messages only within one sender. To keep the number of senders low,
// processes share a series if the system offers shared memory that outlives them; see reserveShared.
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

// number allocates the next message number, and returns the header for sealing that message with key. The parameter
// offset is added to the sender ID in the header.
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
