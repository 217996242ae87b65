package leaf

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

const (
	// maxInflight is the Receive Maximum of a Link.
	maxInflight = 1024
	// maxHeld limits the bytes that a broker can make a Link hold in one place. It exceeds the largest packet.
	maxHeld = 2 * packet.MaxSize
	// chunk is the size of a write. Reads are at least as large.
	chunk = 16 << 10
)

// peer is the connection to one of the brokers. One goroutine reads it, one writes it, and a third calls the methods.
type peer struct {
	name    string // for errors
	conn    net.Conn
	connack *packet.Connack
	limits

	received chan batch
	early    batch // received, but not handled yet
	searched int   // how many of these packets await has passed over
	unsent   []byte
	writes   chan []byte
	closed   chan struct{}
	running  sync.WaitGroup

	interval      time.Duration // keep alive
	active        atomic.Bool   // there was a sign of life since the last call of keepAlive
	heard, pinged time.Time
}

// limits are what a broker accepts.
type limits struct {
	window, maxPacket, maxPayload, maxLevels int
	maxQoS                                   packet.QoS
	retains                                  bool
}

// batch has the packets of one read. After an error no more follow.
type batch struct {
	packets []packet.Packet
	err     error
}

// connect opens a session that never expires. It closes conn if that fails.
func connect(ctx context.Context, conn net.Conn, name string, k *packet.Connect) (*peer, error) {
	p := &peer{
		name: name, conn: conn, received: make(chan batch), writes: make(chan []byte), closed: make(chan struct{}),
		interval: time.Duration(k.KeepAlive) * time.Second, heard: time.Now(), pinged: time.Now(),
	}
	k.SessionExpiry, k.ReceiveMax, k.RequestProblemInfo = math.MaxUint32, maxInflight, true
	k.User = []packet.UserProperty{{Key: "myelin", Value: "leaf"}} // asks for the limits that have no property
	p.running.Go(func() { p.read(int(k.MaxPacket)) })
	p.running.Go(p.write)
	p.send(k)
	answer, err := p.await(ctx, packet.CONNACK)
	if err == nil {
		err = p.accept(answer.(*packet.Connack))
	}
	if err != nil {
		p.close()
		return nil, err
	}
	return p, nil
}

func (p *peer) accept(a *packet.Connack) error {
	limit := func(key string) int {
		for _, u := range a.User {
			if n, _ := strconv.Atoi(u.Value); u.Key == key && n > 0 {
				return n
			}
		}
		return math.MaxInt
	}
	p.connack, p.limits = a, limits{
		window: int(valueOr(a.ReceiveMax, maxInflight)), maxPacket: int(min(valueOr(a.MaxPacket, packet.MaxSize), packet.MaxSize)),
		maxPayload: limit("max_payload_size"), maxLevels: limit("max_topic_levels"),
		maxQoS: valueOr(a.MaxQoS, 2), retains: valueOr(a.RetainAvailable, true),
	}
	p.interval = cmp.Or(time.Duration(valueOr(a.ServerKeepAlive, 0))*time.Second, p.interval)
	switch {
	case a.Code.Failed():
		return fmt.Errorf("%s refuses the connection: %s", p.name, explain(a.Code, a.ReasonString))
	case p.maxQoS == 0:
		return fmt.Errorf("%s does not support QoS 1", p.name)
	}
	return nil
}

func valueOr[T any](p *T, absent T) T { return *cmp.Or(p, &absent) }

func explain(code packet.Reason, text string) string {
	return strings.TrimSuffix(code.String()+": "+text, ": ")
}

// disconnect sends what is left and a DISCONNECT, and waits until the broker closes the connection.
func (p *peer) disconnect(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	p.send(&packet.Disconnect{})
	for open := true; open; {
		select {
		case <-ctx.Done():
			return
		case _, open = <-p.received:
		case p.writer() <- p.unsent:
			p.unsent = nil
		}
	}
}

// close ends the connection without a DISCONNECT, so that the will is published.
func (p *peer) close() {
	close(p.closed)
	_ = p.conn.Close()
	p.running.Wait()
}

func (p *peer) read(maxPacket int) {
	defer close(p.received)
	var buf []byte
	for {
		if len(buf) == cap(buf) { // never reused, because messages refer to it
			buf = slices.Grow(buf, max(4*chunk, len(buf)))
		}
		n, err := p.conn.Read(buf[len(buf):cap(buf)])
		p.active.Store(true)
		var b batch
		b.packets, buf, b.err = parse(buf[:len(buf)+n], maxPacket)
		if err = cmp.Or(b.err, err); err != nil {
			b.err = fmt.Errorf("read from %s: %w", p.name, err)
		}
		select {
		case p.received <- b:
		case <-p.closed:
			return
		}
		if err != nil {
			return
		}
	}
}

// parse returns the complete packets in b. A DISCONNECT is an error.
func parse(b []byte, maxPacket int) (packets []packet.Packet, rest []byte, err error) {
	for {
		n, header, err := packet.Frame(b, maxPacket)
		if n == 0 || err != nil {
			return packets, b, err
		}
		p, _, err := packet.Parse(b, maxPacket, packet.V5)
		if t := packet.FrameType(b); (t == packet.PUBACK || t == packet.PUBREC) && n > header+2 &&
			packet.Reason(b[header+2]) == packet.PacketTooLarge { // Mosquitto sends it, although the standard does not allow that
			p, err = &packet.Ack{Kind: t, ID: binary.BigEndian.Uint16(b[header:]), Code: packet.PacketTooLarge}, nil
		}
		if err != nil {
			return packets, b, err
		}
		if d, ok := p.(*packet.Disconnect); ok {
			return packets, b, fmt.Errorf("disconnected: %s", explain(d.Code, d.ReasonString))
		}
		packets, b = append(packets, p), b[n:]
	}
}

// write leaves it to read to report an error, because the broker may have sent the reason.
func (p *peer) write() {
	for {
		select {
		case <-p.closed:
			return
		case b := <-p.writes:
			for part := range slices.Chunk(b, chunk) {
				if _, err := p.conn.Write(part); err != nil {
					return
				}
				if len(part) == chunk { // a PINGREQ may have to wait behind a large message
					p.active.Store(true)
				}
			}
		}
	}
}

// writer returns the channel that takes p.unsent, or nil if that is empty.
func (p *peer) writer() chan<- []byte {
	if len(p.unsent) == 0 {
		return nil
	}
	return p.writes
}

func (p *peer) send(x packet.Packet) { p.unsent = x.Append(p.unsent, packet.V5) }

func (p *peer) ack(t packet.Type, id uint16) {
	p.unsent = packet.AppendAck(p.unsent, t, packet.V5, id, packet.Success)
}

// keepAlive sends a PINGREQ when it is due. It returns an error if the broker is silent or does not read.
func (p *peer) keepAlive() error {
	if p.active.Swap(false) {
		p.heard = time.Now()
	}
	switch {
	case time.Since(p.heard) > p.interval*3/2:
		return fmt.Errorf("%s has not answered for %v", p.name, p.interval*3/2)
	case len(p.unsent) > maxHeld:
		return fmt.Errorf("%s does not read", p.name)
	case p.connack != nil && time.Since(p.pinged) > p.interval/2:
		p.pinged = time.Now()
		p.send(&packet.Pingreq{})
	}
	return nil
}

// await returns the next packet of a type. It keeps the others for takeEarly.
func (p *peer) await(ctx context.Context, t packet.Type) (packet.Packet, error) {
	const maxPackets = 1 << 20
	for held := 0; ; {
		for ; p.searched < len(p.early.packets); p.searched++ {
			x := p.early.packets[p.searched]
			if x.Type() == t {
				p.early.packets = slices.Delete(p.early.packets, p.searched, p.searched+1)
				return x, nil
			}
			held += x.Length(packet.V5)
		}
		if held > maxHeld || p.searched > maxPackets {
			return nil, fmt.Errorf("%s sends too much before its %v", p.name, t)
		}
		if err := cmp.Or(p.early.err, p.keepAlive()); err != nil {
			return nil, fmt.Errorf("wait for %v: %w", t, err)
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case b := <-p.received:
			p.early = batch{append(p.early.packets, b.packets...), b.err}
		case p.writer() <- p.unsent:
			p.unsent = nil
		case <-time.After(firstPause):
		}
	}
}

func (p *peer) takeEarly() (b batch) {
	b, p.early, p.searched = p.early, batch{}, 0
	return b
}
