package broker

import (
	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/packet"
)

// An MQTT 3.x client whose PUBLISH is refused sends it again whenever it reconnects, forever. So a PUBLISH that is too
// large is skipped without storing it, and then acknowledged.

// discardedPublish is a PUBLISH that is being skipped.
type discardedPublish struct {
	size int    // of the packet
	left int    // bytes that have not arrived
	head []byte // the packet without its payload
}

// mayDiscard reports whether the first packet of the input should be skipped instead of ending the connection. That
// applies only to an oversized PUBLISH from a connected MQTT 3.x client. err is the error that packet.Frame returned
// for the packet.
func (c *conn) mayDiscard(err error, in []byte) bool {
	return c.ver < packet.V5 && c.state == stOnline && packet.FrameType(in) == packet.PUBLISH && packet.IsTooLarge(err)
}

// beginDiscard starts to skip an oversized PUBLISH. It consumes no input until the whole topic has arrived.
func (c *conn) beginDiscard(w *worker, in []byte) (used int, err error) {
	head, n, err := packet.PublishHead(in)
	switch {
	case err != nil:
		return 0, c.failMalformed(w, in, err)
	case head == nil:
		return 0, nil
	}
	if w.wants(event.PacketIn) {
		_, hdr, _ := packet.Frame(head, 0) // its length differs from that in the packet
		w.emit(c.receivedEvent(in[:n], n-len(head)+hdr))
	}
	n-- // leave at least one byte for discard, even if there is no payload
	size := packet.FrameSize(in)
	c.flags |= flagDiscarding
	w.b.discarded.Store(c, &discardedPublish{size: size, left: size - n, head: head})
	used, err = c.discard(w, in[n:])
	return n + used, err
}

// discard skips more of an oversized PUBLISH. It consumes the last byte only after the PUBLISH has been handled, so
// that a packet that has to wait can be retried.
func (c *conn) discard(w *worker, in []byte) (used int, err error) {
	v, _ := w.b.discarded.Load(c)
	x := v.(*discardedPublish)
	if x.left > len(in) {
		x.left -= len(in)
		return len(in), nil
	}
	used = x.left - 1
	x.left = 1
	_, hdr, err := packet.Frame(x.head, 0)
	if err != nil {
		return used, c.failMalformed(w, x.head, err)
	}
	head := incoming{bytes: x.head, header: hdr, skipped: x.size}
	if w.opts.metered {
		err = c.handleMetered(w, &head)
	} else {
		err = c.handlePacket(w, &head)
	}
	if wait := retryError(err); wait != nil {
		return used, wait
	}
	w.counts.In[packet.PUBLISH]++
	c.flags &^= flagDiscarding
	w.b.discarded.Delete(c)
	return used + 1, err
}
