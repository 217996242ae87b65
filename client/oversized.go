package client

import (
	"encoding/binary"
	"errors"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// oversized is a PUBLISH above Options.MaxPacket that the reader is skipping. Before MQTT 5.0 the server does not know
// the limit, and sends such a message on each connection until the client acknowledges it. [MQTT3-4.4.0-1]
type oversized struct {
	size int    // of the packet; 0 while the reader skips nothing
	left int    // bytes that have yet to arrive
	head []byte // the first bytes of the packet, up to maxPublishHead
}

// maxPublishHead is the size of a fixed header, the longest topic and a packet identifier.
const maxPublishHead = 5 + 2 + 65535 + 2

// maySkip reports whether the reader skips the packet at the start of b, for which packet.Frame has returned err.
func (conn *connection) maySkip(b []byte, err error) bool {
	e, ok := errors.AsType[*packet.Error](err)
	return ok && e.Code == packet.PacketTooLarge && conn.version < packet.V5 && packet.FrameType(b) == packet.PUBLISH
}

// skip consumes the bytes of b that belong to the oversized message. After the last byte, the message takes part in the
// usual handshake, without its payload. mu is held.
func (c *Client) skip(conn *connection, b []byte, at time.Time) (used int, err error) {
	o := &conn.oversized
	used = min(len(b), o.left)
	o.head = append(o.head, b[:min(used, maxPublishHead-len(o.head))]...)
	o.left -= used
	if o.left > 0 {
		return used, nil
	}
	_, lengthBytes := binary.Uvarint(o.head[1:])
	body := o.head[1+lengthBytes:]
	header := binary.AppendUvarint([]byte{o.head[0]}, uint64(len(body)))
	c.stats.PacketsIn++
	err = c.onPublish(conn, append(header, body...), len(header), at)
	*o = oversized{}
	return used, err
}

// dropOversized counts, logs and acknowledges a skipped message; mu is held.
func (c *Client) dropOversized(m *Received, p *packet.Publish, size int) {
	c.stats.Dropped++
	c.warn(false, "the MQTT client skips a message that is too large", "client", c.session.ClientID, "topic", string(p.Topic()),
		"bytes", size, "limit", c.o.MaxPacket, "hint", "raise Options.MaxPacket")
	m.QoS = p.QoS()
	c.acknowledge(m)
}
