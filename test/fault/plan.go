package fault

import (
	"fmt"
	"time"
)

// Direction is where bytes go.
type Direction uint8

// The directions of a connection.
const (
	Up   Direction = iota // from the client to the broker
	Down                  // from the broker to the client
)

func (d Direction) String() string { return [...]string{"up", "down"}[d] }

// Kind is a kind of fault.
type Kind uint8

// The kinds of faults.
const (
	// None means that no more faults follow.
	None Kind = iota
	// Cut closes the connection with FIN after At bytes. If At is 0, the proxy does not connect to the broker.
	Cut
	// Reset ends the connection after At bytes with RST, which may overtake the last of them.
	Reset
	// Refuse is like Cut, and also closes the port for Pause.
	Refuse
	// Delay holds back the data after At bytes for Pause.
	Delay
	// Stall holds back the data after At bytes, and the end of the stream, until the other direction ends the
	// connection.
	Stall
	// Halve ends a write after At bytes, and sends the next Size bytes one by one, with Pause before each.
	Halve
	// Duplicate sends the control packet that has the byte at offset At twice.
	Duplicate
	// Corrupt flips the bits of Mask in the byte at offset At, or all bits if Mask is 0.
	Corrupt

	kinds
)

func (k Kind) String() string {
	names := [kinds]string{"none", "cut", "reset", "refuse", "delay", "stall", "halve", "duplicate", "corrupt"}
	if k < kinds {
		return names[k]
	}
	return fmt.Sprintf("kind %d", uint8(k))
}

// Fault is something that happens in one direction of one connection.
type Fault struct {
	Kind Kind
	// At is an offset in the bytes as they came from the sender, from 0.
	At    int64
	Pause time.Duration
	Size  int
	Mask  byte
}

// Plan returns the first fault at or after an offset in one direction of a connection, or a fault of the kind None.
// Connections are numbered from 0. A Plan must be deterministic and safe for concurrent use.
type Plan func(conn int, d Direction, offset int64) Fault

// Step is a fault of a Script.
type Step struct {
	Conn int
	Dir  Direction
	Fault
}

// Script returns a plan with the given steps, in any order, at most one for each offset and direction. Other
// connections have no faults.
func Script(steps ...Step) Plan {
	return func(conn int, d Direction, offset int64) (first Fault) {
		for _, s := range steps {
			if s.Conn == conn && s.Dir == d && s.At >= offset && (first.Kind == None || s.At < first.At) {
				first = s.Fault
			}
		}
		return first
	}
}

// Mix configures Seeded.
type Mix struct {
	// Kinds are chosen with equal probability. List a kind twice to double its share.
	Kinds []Kind
	// Every is the average number of bytes between two faults of one direction. It varies by connection, from a quarter
	// to four times as many.
	Every int64
	// Pause is the longest pause of a fault that has one.
	Pause time.Duration
	// Spare is how many bytes at the beginning of each direction are left alone.
	Spare int64
}

// Seeded returns a random plan. The same seed and mix give the same plan.
func Seeded(seed uint64, m Mix) Plan {
	return func(conn int, d Direction, offset int64) Fault {
		if len(m.Kinds) == 0 || m.Every <= 0 {
			return Fault{}
		}
		// The bytes are cut into blocks; each has one fault, somewhere.
		c := (splitMix(seed).next() ^ splitMix(conn)<<1 ^ splitMix(d)).next()
		block := max(m.Every>>2<<(c%5), 1)
		for i := max(offset-m.Spare, 0) / block; ; i++ {
			f := m.fault(splitMix(uint64(c)^uint64(i)), i, block)
			if f.At >= offset {
				return f
			}
		}
	}
}

// fault is the fault of the block i.
func (m *Mix) fault(c splitMix, i, block int64) Fault {
	draw := func(n int64) int64 {
		c = c.next()
		return int64(uint64(c) % uint64(n))
	}
	f := Fault{Kind: m.Kinds[draw(int64(len(m.Kinds)))], At: m.Spare + i*block + draw(block)}
	switch f.Kind {
	case Halve:
		f.Size = int(draw(16))
		f.Pause = time.Duration(draw(int64(m.Pause)/8 + 1))
	case Refuse, Delay:
		f.Pause = time.Duration(draw(int64(m.Pause) + 1))
	case Corrupt:
		f.Mask = 1 << draw(8)
	}
	return f
}

// splitMix is a random number generator whose only state is its last number. It mixes like SplitMix64.
type splitMix uint64

func (c splitMix) next() splitMix {
	c += 0x9E3779B97F4A7C15
	c = (c ^ c>>30) * 0xBF58476D1CE4E5B9
	c = (c ^ c>>27) * 0x94D049BB133111EB
	return c ^ c>>31
}
