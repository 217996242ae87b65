package broker

import (
	"cmp"

	"github.com/myelin-mqtt/myelin/packet"
)

// A client that also subscribes sends its acknowledgements behind its messages. If the broker stopped reading at a
// message that has to wait, the client's own queue would overflow, and two such clients would wait for each other. So
// the broker parks its messages, unacknowledged, and reads on.

// maxParked limits the bytes of the parked packets of all clients. A single client may use half of the limit.
const maxParked = 64 << 20

// parkedInput holds the PUBLISH packets of a client that have been read but postponed, in order of arrival.
type parkedInput struct {
	blocks [][]byte // each has whole packets
	bytes  int64
}

const parkedBlock = 64 << 10

// passesParked reports whether a packet may be handled before messages that are parked.
func passesParked(typ packet.Type) bool {
	return (typ >= packet.PUBACK && typ <= packet.PUBCOMP) || typ == packet.PINGREQ
}

// postpone parks a packet that has to wait, or else stops reading until the connection is woken.
func (c *conn) postpone(w *worker, in *incoming) error {
	x := &c.pacedConn().parked
	if in.wasParked {
		return errRetryPacket
	}
	if !c.mayPark(w, x, in) {
		return c.pauseAndRetry(untilWoken)
	}
	b := in.bytes
	last := len(x.blocks) - 1
	if last < 0 || cap(x.blocks[last])-len(x.blocks[last]) < len(b) {
		x.blocks = append(x.blocks, make([]byte, 0, max(len(b), int(min(x.bytes, parkedBlock)))))
		last++
	}
	x.blocks[last] = append(x.blocks[last], b...)
	c.countParked(x, len(b))
	return nil
}

// mayPark reports whether to buffer a postponed packet and keep reading. The packet must be a PUBLISH that fits into
// the buffer, and the broker must be expecting acknowledgements from the client.
func (c *conn) mayPark(w *worker, x *parkedInput, in *incoming) bool {
	room := w.opts.budget().Share(maxParked)
	size := int64(len(in.bytes))
	switch {
	case packet.FrameType(in.bytes) != packet.PUBLISH, in.skipped > 0, in.overQuota != "":
		return false
	case x.bytes+size > room/2, c.b.pacing.parked.Load()+size > room:
		return false
	}
	return c.s.view().inflight > 0
}

func (c *conn) countParked(x *parkedInput, bytes int) {
	x.bytes += int64(bytes)
	c.b.pacing.parked.Add(int64(bytes))
	c.flags |= flagParked
	if x.bytes == 0 {
		c.flags &^= flagParked
		x.blocks = nil
	}
}

// first returns the first packet, and the size of its fixed header.
func (x *parkedInput) first() (b []byte, hdr int) {
	n, hdr, _ := packet.Frame(x.blocks[0], 0) // it was framed when it arrived
	return x.blocks[0][:n:n], hdr
}

// removeParked removes the first packet, which has this size.
func (c *conn) removeParked(x *parkedInput, size int) {
	x.blocks[0] = x.blocks[0][size:]
	if len(x.blocks[0]) == 0 {
		x.blocks[0] = nil
		x.blocks = x.blocks[1:]
	}
	c.countParked(x, -size)
}

// unpark handles parked messages until a message has to wait again. The connection is woken when that wait ends.
func (c *conn) unpark(w *worker) error {
	x := &c.pacedConn().parked
	for handled := 0; x.bytes > 0 && !c.pause.has(forAuthorizer); {
		if handled >= parkedBlock || w.work > maxWorkPerFeed { // yield to other clients
			c.io.Wake()
			break
		}
		if c.s.in != nil && c.s.in.Waiting() >= maxPendingAcks {
			break
		}
		b, hdr := x.first()
		err := c.onPublish(w, &incoming{bytes: b, header: hdr, wasParked: true})
		if err == errRetryPacket {
			break
		}
		c.removeParked(x, len(b))
		if err != nil {
			return cmp.Or(c.endBatch(w), err)
		}
		handled += len(b)
	}
	return c.endBatch(w)
}

// dropParked discards the parked messages of a connection that is ending. Only messages with QoS 0 count as lost,
// because the client resends the rest.
func (c *conn) dropParked(w *worker, pc *pacedConn) {
	for x := &pc.parked; x.bytes > 0; {
		b, hdr := x.first()
		if w.pub.Parse(b, hdr, c.ver) == nil && w.pub.QoS() == 0 {
			w.b.recordRefusal(c.s, &w.pub, DropOverload, "")
		}
		c.removeParked(x, len(b))
	}
}
