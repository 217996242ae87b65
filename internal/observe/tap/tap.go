// Package tap shows the packets of a running broker while they happen, and follows single messages through it.
//
// Tap in this file collects packets for one viewer. Tracer in trace.go reconstructs the path of a message from packets.
package tap

import (
	"context"
	"encoding/binary"
	"net/netip"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/budget"
	"github.com/myelin-mqtt/myelin/internal/wire"
	"github.com/myelin-mqtt/myelin/internal/wire/dissect"
	"github.com/myelin-mqtt/myelin/packet"
)

// Limits of a tap. Packets beyond them are counted and not shown, so that a slow viewer costs the broker nothing.
const (
	maxWaiting      = 8192     // packets
	maxWaitingBytes = 16 << 20 // bytes of them; fewer on a small machine
)

// MaxRate is the highest number of packets that a Tap shows in a second.
const MaxRate = 5000

// Limiter allows Rate packets per second, and counts the packets beyond that rate. It is not safe for concurrent use.
type Limiter struct {
	Rate   int
	second int64 // of the packets in recent
	recent int
	missed uint64
}

// Allow counts a packet, and reports whether it is within the rate.
func (l *Limiter) Allow(now time.Time) bool {
	if s := now.Unix(); s != l.second {
		l.second = s
		l.recent = 0
	}
	l.recent++
	if l.recent > l.Rate {
		l.missed++
		return false
	}
	return true
}

// TakeMissed returns how many packets were not allowed since the last call.
func (l *Limiter) TakeMissed() (n uint64) {
	n = l.missed
	l.missed = 0
	return n
}

// Tap collects packets for one viewer.
type Tap struct {
	choice   Choice
	queue    chan item
	bytes    atomic.Int64 // in queue
	maxBytes int64

	mu    sync.Mutex // guards the fields below; may be locked while the broker holds the lock of a session
	conns map[broker.TapConnection]*connection
	limit Limiter
}

// connection is what a Tap knows about a connection.
type connection struct {
	client  broker.Client
	connect *item // waits until the broker knows who the client is
	shown   bool
	aliases [2]map[uint16]string // topic aliases that the viewer has seen defined, for each side; see sideOf
	ids     [2]map[uint16]bool   // identifiers of shown messages that are not acknowledged, for each side
}

// item is a packet for the viewer, or the end of a connection.
type item struct {
	from       broker.TapConnection
	client     broker.Client
	at         time.Time
	fromClient bool
	packet     []byte
	fault      *dissect.Fault // of a CONNECT, before secrets were overwritten
	ended      bool
}

// New returns a Tap for at most rate packets a second. Pass its method Observe to Broker.Tap, and then call Run.
func New(c Choice, rate int) *Tap {
	memory := budget.OfProgram()
	return &Tap{
		choice: c, limit: Limiter{Rate: rate}, conns: map[broker.TapConnection]*connection{},
		queue: make(chan item, memory.Share(maxWaiting)), maxBytes: memory.Share(maxWaitingBytes),
	}
}

// Observe processes an event from Broker.Tap.
func (t *Tap) Observe(e *broker.TapEvent) {
	if e.Kind != broker.PacketReceived && e.Kind != broker.PacketSent && e.Kind != broker.ConnectionEnded {
		return
	}
	now := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.conns[e.Connection]
	if c == nil {
		if e.Kind == broker.ConnectionEnded {
			return
		}
		c = &connection{}
		t.conns[e.Connection] = c
	}
	if e.Client.ID != "" || c.client.Address == "" {
		c.client = e.Client
	}
	if e.Kind == broker.ConnectionEnded {
		delete(t.conns, e.Connection)
		t.putConnect(c) // the client got no answer
		if c.shown {
			t.put(item{from: e.Connection, at: now, ended: true})
		}
		return
	}
	x := item{from: e.Connection, client: c.client, at: now, fromClient: e.Kind == broker.PacketReceived}
	if typ := packet.FrameType(e.Head); typ == packet.CONNECT && e.Client.ID == "" {
		x.packet = t.choice.copy(e)
		x.fault = connectFault(e.Head)
		c.client = withConnectFields(c.client, e.Head)
		c.connect = &x
		return
	}
	t.putConnect(c)
	if !t.choice.wantsClient(&c.client) || !t.choice.wantsPacket(c, e) {
		return
	}
	if !t.limit.Allow(now) {
		return
	}
	x.packet = c.withTopic(e, t.choice.copy(e))
	if !t.put(x) { // the viewer does not learn what the aliases stand for
		c.aliases = [2]map[uint16]string{}
	}
	c.shown = true
}

// putConnect queues the CONNECT packet that was held back for c, if the viewer's choice selects it. Call it once the
// details of the client are final. The caller holds mu.
func (t *Tap) putConnect(c *connection) {
	if c.connect == nil {
		return
	}
	first := *c.connect
	c.connect = nil
	first.client = c.client
	if t.choice.wantsClient(&c.client) && t.choice.Topic == "" {
		t.put(first)
		c.shown = true
	}
}

// connectFault returns why a CONNECT is malformed. The text does not contain secrets.
func connectFault(b []byte) *dissect.Fault {
	_, fault := dissect.Packet(b, len(b), 0)
	if fault != nil && fault.At <= headerSize(b) {
		return nil // it may quote all that follows as the name of the protocol
	}
	return fault
}

// withConnectFields returns a copy of the client with the identifier, user name and protocol version from the CONNECT
// packet b. The broker may later assign the client a different name.
func withConnectFields(who broker.Client, b []byte) broker.Client {
	_, hdr, err := packet.Frame(b, 0)
	var p packet.Connect
	if err == nil && p.Parse(b, hdr, 0) == nil {
		who.ID = p.ClientID
		who.Username = p.Username
		who.Version = p.Version
	}
	return who
}

// put queues an item. If there is no room, it counts the item and returns false. mu is held.
func (t *Tap) put(x item) bool {
	if t.bytes.Load() > t.maxBytes || len(t.queue) == cap(t.queue) {
		t.limit.missed++
		return false
	}
	t.bytes.Add(int64(len(x.packet)))
	t.queue <- x // it cannot block, because all senders hold mu
	return true
}

// takeMissed returns how many packets were not shown since the last call.
func (t *Tap) takeMissed() uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.limit.TakeMissed()
}

// Run passes the packets to the callbacks in o until ctx ends. About once a second, between packets, it calls idle with
// the number of packets dropped since the last call. Run returns if idle returns false.
func (t *Tap) Run(ctx context.Context, o *wire.Options, idle func(missed uint64) bool) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	shown := map[broker.TapConnection]*wire.Conversation{}
	count := 0
	var fault *dissect.Fault
	with := *o
	with.Packet = func(p *wire.Packet) {
		if p.Fault != nil && fault != nil {
			p.Fault = fault
		}
		o.Packet(p)
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			if !idle(t.takeMissed()) {
				return
			}
		case x := <-t.queue:
			t.bytes.Add(-int64(len(x.packet)))
			c := shown[x.from]
			if c == nil && !x.ended {
				count++
				c = conversation(&with, &x.client)
				c.Number = count
				shown[x.from] = c
			}
			switch {
			case c == nil:
			case x.ended:
				c.Close(x.at)
				delete(shown, x.from)
			default:
				fault = x.fault
				c.FeedPacket(x.fromClient, x.at, x.packet)
			}
		}
	}
}

// conversation creates the wire.Conversation for a client's connection, and fills in the client's addresses,
// identifier, user name and protocol version.
func conversation(o *wire.Options, who *broker.Client) *wire.Conversation {
	address, _ := netip.ParseAddrPort(who.Address) // invalid for a Unix socket
	server := netip.AddrPortFrom(netip.IPv6Loopback(), 1883)
	if address.Addr().Is4() {
		server = netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), 1883)
	}
	if u, err := url.Parse(who.Listener); err == nil { // it may listen on all addresses of the machine
		if l, err := netip.ParseAddrPort(u.Host); err == nil && !l.Addr().IsUnspecified() && l.Addr().Is4() == address.Addr().Is4() {
			server = l
		}
	}
	c := wire.NewConversation(o, address, server)
	c.ID = who.ID
	c.Username = who.Username
	c.Version = who.Version
	return c
}

// hidePayloads overwrites the payload of a message or of a will, also in a malformed packet. Call it after
// dissect.Redact.
func hidePayloads(b []byte, v packet.Version) {
	if len(b) == 0 {
		return
	}
	switch packet.FrameType(b) {
	case packet.PUBLISH:
		dissect.Overwrite(b[payloadAt(b, v):])
	case packet.CONNECT:
		fields, _ := dissect.Packet(b, len(b), v)
		for _, f := range fields {
			if f.Name == "Will Payload" {
				dissect.Overwrite(b[min(f.At+2, f.At+f.Size) : f.At+f.Size]) // behind its length
			}
		}
	}
}

// payloadAt returns the offset of the payload in a PUBLISH. If an earlier field runs past the end of the packet, its
// length may be wrong, so payloadAt returns the offset of that field instead.
func payloadAt(b []byte, v packet.Version) int {
	hdr := headerSize(b)
	if hdr == 0 || len(b) < hdr+2 {
		return min(len(b), 5)
	}
	at := hdr + 2 + int(b[hdr])<<8 + int(b[hdr+1])
	if at > len(b) {
		return hdr + 2
	}
	if b[0]&6 != 0 {
		at = min(at+2, len(b))
	}
	if v < packet.V5 {
		return at
	}
	size, used := binary.Uvarint(b[at:min(at+4, len(b))]) // of the properties; both are 0 if it is malformed
	if end := at + used + int(size); end <= len(b) {
		return end
	}
	return at
}
