package load

import (
	"cmp"
	"fmt"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

// link is the connection of a publisher or receiver after an event loop has taken it over. It is a minimal MQTT client:
// it never reconnects, and so stores no messages for resending. Only the loop's goroutine may use it.
type link struct {
	loop   *loop
	socket socket
	key    int
	pub    *publisher // one of these two is set
	sub    *receiver

	// What was agreed with the broker.
	version   packet.Version
	keepAlive time.Duration
	quota     int // maximum number of unacknowledged messages
	aliases   int // topic aliases that may be sent
	maxPacket int // maximum size of a received packet

	// Input, see link_read.go.
	head       []byte   // the beginning of an incomplete packet
	have       int      // how much of that packet has arrived
	unreleased []uint64 // QoS 2: a bit for each packet identifier that waits for its PUBREL

	// Output, see link_write.go.
	flights flights
	idAt    int    // the offset of the packet identifier in the last packet of appendMessage
	unsent  []byte // bytes to write before any further message
	blocked bool   // the last write was partial
	dirty   bool   // the link is in loop.dirty
	pingAt  int64

	closed bool
}

func newLink(c *plain) *link {
	o := &c.options
	ack := &c.session.Connack
	k := &link{
		version: c.session.Version, keepAlive: max(cmp.Or(o.KeepAlive, time.Minute), 0), quota: int(o.MaxInflight),
		maxPacket: int(min(cmp.Or(o.MaxPacket, 16<<20), packet.MaxSize)),
	}
	if ack.ServerKeepAlive != nil {
		k.keepAlive = time.Duration(*ack.ServerKeepAlive) * time.Second
	}
	if ack.ReceiveMax != nil {
		k.quota = min(k.quota, int(*ack.ReceiveMax))
	}
	if ack.AliasMax != nil {
		k.aliases = min(cmp.Or(o.SendAliases, 16), int(*ack.AliasMax))
	}
	return k
}

// canTakeOver reports whether an event loop can take over the socket of c. It refuses if the plan's messages may exceed
// the broker's maximum packet size or QoS. The regular client then stays in use, and reports such messages as errors.
func canTakeOver(c Conn, p *Plan) bool {
	own, ok := c.(*plain)
	if !ok || own.State() != client.Connected {
		return false
	}
	ack := &own.session.Connack
	const headers = 100 // more than a packet adds to the payload and the plan's topic
	fits := ack.MaxPacket == nil || int64(*ack.MaxPacket) >= int64(p.Size+len(p.Topic)+headers)
	return fits && (ack.MaxQoS == nil || *ack.MaxQoS >= p.QoS)
}

// ready handles an event of the socket.
func (k *link) ready() {
	if k.closed { // a child process may keep its socket in the poller for a moment
		return
	}
	if k.blocked {
		k.touch()
	}
	if err := k.read(); err != nil {
		k.fail(err)
	}
}

// touch marks the link as dirty, so that the event loop flushes it.
func (k *link) touch() {
	if !k.dirty {
		k.dirty = true
		k.loop.dirty = append(k.loop.dirty, k)
	}
}

// fail closes a broken connection, and counts its unacknowledged messages as failed.
func (k *link) fail(cause error) {
	k.close()
	k.loop.f.lost(fmt.Errorf("connection lost: %w", cause))
	if k.pub != nil {
		k.pub.dead = true
		for range k.flights.open() {
			k.pub.giveUp(client.ErrClosed)
		}
	}
}

// disconnect tries to send a DISCONNECT without blocking, and then closes the connection.
func (k *link) disconnect() {
	if !k.closed {
		_, _ = k.socket.write((&packet.Disconnect{}).Append(k.unsent, k.version))
		k.close()
	}
}

func (k *link) close() {
	k.socket.close()
	k.closed = true
}
