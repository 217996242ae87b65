package tcp

import (
	"net/netip"
	"slices"
	"time"
)

const (
	maxPackets   = 256    // fragmented packets that are joined at a time
	maxPacket    = 65_535 // bytes of a joined packet
	maxFragments = 1_024  // parts of a packet

	fragmentLife = 30 * time.Second // after it, the identifier belongs to another packet
)

// fragmentID identifies the fragments of one IP packet.
type fragmentID struct {
	from, to netip.Addr
	id       uint32
	protocol byte
}

// fragment is a part of an IP packet.
type fragment struct {
	at int
	b  []byte
}

// fragments joins the fragments of IP packets.
type fragments struct {
	parts  map[fragmentID]*fragmented
	order  []fragmentID // the oldest first
	unused int          // fragments that are in no joined packet
}

// fragmented is an IP packet whose fragments have not all arrived yet.
type fragmented struct {
	parts []fragment // sorted, without overlaps
	have  int        // bytes of them
	size  int        // of the packet, or 0 while the last part is missing
	since time.Time
}

// add stores the IP fragment b at the given offset. The parameter more is the fragment's More Fragments flag. If b
// completes the packet, add returns the packet and true. A fragment that overlaps an earlier fragment is ignored.
func (f *fragments) add(now time.Time, id fragmentID, at int, more bool, b []byte) (whole []byte, ok bool) {
	f.unused++
	p := f.parts[id]
	if p == nil || now.Sub(p.since) > fragmentLife {
		f.drop(id)
		p = f.start(now, id)
	}
	if !more {
		p.size = at + len(b)
	}
	if len(b) == 0 || at+len(b) > maxPacket || len(p.parts) == maxFragments {
		return nil, false
	}
	i, known := slices.BinarySearchFunc(p.parts, at, func(x fragment, at int) int { return x.at - at })
	overlapsPrevious := i > 0 && p.parts[i-1].at+len(p.parts[i-1].b) > at
	overlapsNext := i < len(p.parts) && at+len(b) > p.parts[i].at
	if !known && !overlapsPrevious && !overlapsNext { // overlapping fragments are errors or attacks, and receivers drop them
		p.parts = slices.Insert(p.parts, i, fragment{at, slices.Clone(b)})
		p.have += len(b)
	}
	if p.have != p.size {
		return nil, false
	}
	for _, x := range p.parts {
		if x.at != len(whole) {
			return nil, false
		}
		whole = append(whole, x.b...)
	}
	f.drop(id)
	f.unused -= len(p.parts)
	return whole, true
}

func (f *fragments) start(now time.Time, id fragmentID) *fragmented {
	if f.parts == nil {
		f.parts = map[fragmentID]*fragmented{}
	}
	if len(f.order) == maxPackets {
		f.drop(f.order[0])
	}
	p := &fragmented{since: now}
	f.parts[id] = p
	f.order = append(f.order, id)
	return p
}

func (f *fragments) drop(id fragmentID) {
	delete(f.parts, id)
	if i := slices.Index(f.order, id); i >= 0 {
		f.order = slices.Delete(f.order, i, i+1)
	}
}
