package client

import (
	"cmp"
	"math/bits"
	"slices"
)

// index is the in-memory state of a stored session. It holds the position of each packet in the log rather than the
// packet itself.
type index struct {
	client string
	next   uint64
	out    []entry  // sorted by seq
	in     []uint16 // sorted
	bytes  int64    // size of the records for out
}

// entry describes a stored outgoing message and the position of its packet in the log.
type entry struct {
	seq      uint64
	off      int64  // position of the packet
	size     uint32 // size of the packet
	sum      uint32 // checksum of the packet
	at       uint32
	id       uint16
	released bool
}

// apply updates the index with a record. off is the position of the record's packet in the log. The logic must match
// State.Apply.
func (x *index) apply(r *Record, off int64) {
	at, found := slices.BinarySearchFunc(x.out, r.Seq, func(e entry, seq uint64) int { return cmp.Compare(e.seq, seq) })
	switch r.Kind {
	case RecordMessage:
		if !found {
			e := entry{seq: r.Seq, off: off, size: uint32(len(r.Packet)), sum: checksum(0, r.Packet), at: r.At}
			x.out = slices.Insert(x.out, at, e)
			x.bytes += e.bytes()
			x.next = max(x.next, r.Seq+1)
		}
	case RecordSent:
		if found {
			x.change(at, func(e *entry) { e.id = r.ID })
		}
	case RecordReleased:
		if found {
			x.change(at, func(e *entry) {
				e.released = true
				e.size = 0
			})
		}
	case RecordDone:
		if found {
			x.bytes -= x.out[at].bytes()
			x.out = deleteAt(x.out, at)
		}
	case RecordReceived:
		x.in = insertID(x.in, r.ID)
	case RecordForgotten:
		x.in = deleteID(x.in, r.ID)
	case RecordSession:
		x.client = r.ClientID
		x.in = nil
		x.bytes = 0
		x.out = slices.DeleteFunc(x.out, func(e entry) bool { return e.released })
		for i := range x.out {
			x.out[i].id = 0
			x.bytes += x.out[i].bytes()
		}
	case recordNext:
		x.next = max(x.next, r.Seq)
	}
}

func (x *index) change(at int, f func(*entry)) {
	e := &x.out[at]
	x.bytes -= e.bytes()
	f(e)
	x.bytes += e.bytes()
}

// live returns the approximate size that the log would have after a rewrite. It counts only one group header.
func (x *index) live() int64 {
	session := 1 + uvarintLen(x.next)
	client := 1 + uvarintLen(uint64(len(x.client))) + int64(len(x.client))
	return logHeader + groupHeader + session + client + int64(3*len(x.in)) + x.bytes
}

// bytes returns the size of the records for e.
func (e *entry) bytes() int64 {
	seq := uvarintLen(e.seq)
	n := 1 + seq + uvarintLen(uint64(e.at)) + uvarintLen(uint64(e.size)) + int64(e.size)
	if e.id != 0 {
		n += 1 + 2 + seq
	}
	if e.released {
		n += 1 + seq
	}
	return n
}

func uvarintLen(v uint64) int64 { return int64(bits.Len64(v|1)+6) / 7 }

// packet reads the stored packet of e from the log. It returns nil if e is marked as released. The returned bytes are
// valid until the next use of w.
func (e *entry) packet(w *window) ([]byte, error) {
	if e.released {
		return nil, nil
	}
	p, err := w.bytes(e.off, int(e.size))
	if err != nil {
		return nil, err
	}
	if checksum(0, p) != e.sum {
		return nil, &FileDamageError{Offset: e.off, Reason: "wrong checksum of a message"}
	}
	return p, nil
}
