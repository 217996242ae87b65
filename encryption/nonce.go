package encryption

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"os"
	"strings"
	"time"
)

// series is a sender with the numbers of its messages. Together they determine the nonce, so no pair may be used twice,
// although a device's file may be the same at each start, and so may the clock of a machine without a battery.
//
// Readers remember each sender, and can only order the messages of one. So the programs of a device share a series
// until the machine restarts. The file keeps them apart. In case it is put back, a series also follows the clock and
// never runs ahead of it. A program that would have to do that continues with a random series of its own.
type series struct {
	sender          uint32
	first           uint64 // the number at the beginning of the key
	next, end, size uint64 // reserved numbers
	private         bool   // no other program knows it, so it needs neither file nor clock
}

const (
	// reserved is how many numbers a program reserves at first. Those that it does not use are lost. A busy one
	// reserves twice as many each time, up to maxReserved.
	reserved    = 1024
	maxReserved = 1 << 17
	// jump is how far a shared series advances per second.
	jump = 1 << 16
)

// bootID returns a text that is new with each start of the machine and for each container, or "" if there is none.
func bootID() string {
	id, err := os.ReadFile("/proc/sys/kernel/random/boot_id") // only Linux has it
	if err != nil {
		return ""
	}
	host, _ := os.Hostname() // containers share the identifier of their machine
	return string(id) + host
}

// newSeries derives 77 bits from a random seed: 30 for the sender, and 47 for the first number. Without a seed, it
// returns the series of the sender that the authority gave to the device.
func newSeries(key *Key, offset uint32, seed string) *series {
	if seed == "" {
		return &series{sender: key.Sender + offset}
	}
	sum := sha256.Sum256(fmt.Append(nil, key.ID, key.Sender, " ", seed))
	first := binary.BigEndian.Uint64(sum[4:]) & (maxCounter >> 1)
	return &series{sender: binary.BigEndian.Uint32(sum[:])%pageSender + offset, first: first, next: first, end: first}
}

// number returns the header of the next message. offset is added to the sender.
func (d *Device) number(key *Key, offset uint32) (header, error) {
	own := sender{key.ID, key.Sender + offset}
	s := d.series[own]
	if s == nil {
		s = newSeries(key, offset, d.boot)
		d.series[own] = s
	}
	if !s.private {
		age := time.Since(key.From)
		clock := s.first + uint64(max(0, age.Seconds()*jump))
		if age >= 0 && s.next == s.end {
			if err := d.reserve(s, own, clock); err != nil {
				return header{}, err
			}
		}
		if age < 0 || s.next > clock {
			*s = *newSeries(key, offset, rand.Text())
			s.private = true
		}
	}
	if s.next > maxCounter {
		return header{}, fmt.Errorf("key %d has encrypted as many messages as it can: rotate it", key.ID)
	}
	s.next++
	return header{key: key.ID, sender: s.sender, counter: s.next - 1}, nil
}

// reserve stores the next numbers of a shared series before they are used. It removes the series of earlier starts.
func (d *Device) reserve(s *series, own sender, least uint64) error {
	name := fmt.Sprintf("%d/%d", own.key, own.number)
	boots := name + "/"
	if s.sender != own.number {
		name = fmt.Sprint(boots, s.sender)
	}
	next, size := max(s.next, least), min(max(2*s.size, reserved), maxReserved)
	err := d.update(func(f *deviceFile) error {
		if f.Next == nil {
			f.Next = map[string]uint64{}
		}
		next = max(next, f.Next[name])
		maps.DeleteFunc(f.Next, func(other string, _ uint64) bool { return strings.HasPrefix(other, boots) })
		f.Next[name] = next + size
		return nil
	})
	if err == nil {
		s.next, s.end, s.size = next, next+size, size
	}
	return err
}
