package bridge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/uplink"
	"github.com/myelin-mqtt/myelin/internal/dial/quirk"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/packet"
)

const (
	// maxInflight is the Receive Maximum of a Link.
	maxInflight = 1024
	// maxHeld limits the bytes that a broker can cause a Link to keep in any one buffer or queue. The largest packet
	// fits.
	maxHeld = 2 * packet.MaxSize
	// identityProperty is the user property in which Myelin's CONNACK identifies the broker.
	identityProperty = "myelin_identity"
	// chunk is the unit in which buffers grow.
	chunk = 16 << 10
)

// peer is the connection to one of the brokers. One goroutine reads it, one writes it, and a third calls the methods.
type peer struct {
	name    string // for errors
	version packet.Version
	hangUp  func()
	connack *packet.Connack
	limits
	brokerID string // see mark
	signedID uint32 // the Subscription Identifier before a catch-up, see Link.sign; 0: none
	subID    uint32 // the Subscription Identifier from a catch-up on; 0: none

	received chan batch
	early    batch // received, but not handled yet
	searched int   // how many of these packets await has passed over
	unsent   []byte
	writes   chan []byte
	closed   chan struct{}
	running  sync.WaitGroup

	interval      time.Duration // keep alive
	active        atomic.Bool   // bytes have arrived since the last call of keepAlive
	uplink        *uplink.Conn  // nil for the local broker
	heard, pinged time.Time
	pings, pongs  int // PINGREQs sent, and PINGRESPs received
}

// limits are what a broker accepts.
type limits struct {
	window, maxPacket, maxPayload, maxLevels int
	maxQoS                                   packet.QoS
	retains                                  bool
}

// batch holds the packets of one read. A batch with an error is the last of its connection.
type batch struct {
	packets []forward.Packet
	err     error
}

// newPeer returns a peer and starts its reading and writing goroutines. hangUp must unblock both read and w.
func newPeer(name string, v packet.Version, read func() ([]forward.Packet, error), w io.Writer, hangUp func()) *peer {
	p := &peer{
		name: name, version: v, hangUp: hangUp, heard: time.Now(), pinged: time.Now(),
		received: make(chan batch), writes: make(chan []byte), closed: make(chan struct{}),
	}
	p.running.Go(func() { p.read(read) })
	p.running.Go(func() { p.write(w) })
	return p
}

// lost is the error for a connection that the broker or the network has ended.
type lost struct {
	error
	by *peer
}

func (e lost) Unwrap() error { return e.error }

// goodbye is the error for a DISCONNECT, or for a CONNACK that refuses the connection.
type goodbye struct {
	code packet.Reason
	text string
}

func (g goodbye) Error() string { return explain(g.code, g.text) }

func (p *peer) accept(a *packet.Connack) error {
	text := func(key string) string {
		if i := slices.IndexFunc(a.User, func(u packet.UserProperty) bool { return u.Key == key }); i >= 0 {
			return a.User[i].Value
		}
		return ""
	}
	limit := func(key string) int {
		if n, _ := strconv.Atoi(text(key)); n > 0 {
			return n
		}
		return math.MaxInt
	}
	p.brokerID = text(identityProperty)
	p.connack = a
	p.limits = limits{
		window: int(valueOr(a.ReceiveMax, maxInflight)), maxPacket: int(min(valueOr(a.MaxPacket, packet.MaxSize), packet.MaxSize)),
		maxPayload: limit("max_payload_size"), maxLevels: limit("max_topic_levels"),
		maxQoS: valueOr(a.MaxQoS, 2), retains: valueOr(a.RetainAvailable, true),
	}
	p.interval = cmp.Or(time.Duration(valueOr(a.ServerKeepAlive, 0))*time.Second, p.interval)
	if a.Code.Failed() {
		return fmt.Errorf("%s refuses the connection: %w", p.name, goodbye{a.Code, a.ReasonString})
	}
	return nil
}

func valueOr[T any](p *T, absent T) T {
	if p != nil {
		return *p
	}
	return absent
}

func explain(code packet.Reason, text string) string {
	return strings.TrimSuffix(code.String()+": "+text, ": ")
}

// disconnect sends what is left and a DISCONNECT, and waits until the broker closes the connection.
func (p *peer) disconnect(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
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
	p.hangUp()
	p.running.Wait()
}

func (p *peer) read(next func() ([]forward.Packet, error)) {
	defer close(p.received)
	for {
		packets, err := next()
		p.active.Store(true)
		b := batch{packets: packets}
		if err != nil {
			b.err = lost{fmt.Errorf("read from %s: %w", p.name, err), p}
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

// reader returns a function that reads packets from r. Each call reads from r once, and returns the packets that are
// now complete.
func reader(r io.Reader, v packet.Version, maxPacket int) func() ([]forward.Packet, error) {
	var buf []byte
	return func() (packets []forward.Packet, err error) {
		if len(buf) == cap(buf) { // never reused, because messages refer to it
			buf = slices.Grow(buf, max(4*chunk, len(buf)))
		}
		n, failed := r.Read(buf[len(buf):cap(buf)])
		packets, buf, err = parse(buf[:len(buf)+n], v, maxPacket)
		return packets, cmp.Or(err, failed)
	}
}

// errMalformedMessage ends the connection [MQTT-4.13.1-1], and a persistent session then gets the message again.
var errMalformedMessage = fault.WithHint(errors.New("malformed message"),
	"some brokers, such as RabbitMQ, pass on topics in Latin-1 instead of UTF-8. Fix the publisher, remove the message if it is "+
		"retained, and connect once with `clean_session: true`, which discards the remote broker's queue")

// parse returns the complete packets in b. A DISCONNECT is an error.
func parse(b []byte, v packet.Version, maxPacket int) (packets []forward.Packet, rest []byte, err error) {
	packets = make([]forward.Packet, 0, min(len(b)/4, 32))
	for {
		n, header, err := packet.Frame(b, maxPacket)
		if n == 0 || err != nil {
			return packets, b, err
		}
		p, _, err := quirk.Parse(b, maxPacket, v)
		t := packet.FrameType(b)
		if t == packet.CONNACK && v == packet.V5 && n == header+2 { // from a broker that does not know 5.0
			if p, _, err = packet.Parse(b, maxPacket, packet.V311); err != nil || !p.(*packet.Connack).Code.Failed() {
				p = &packet.Connack{Code: max(packet.Reason(b[header+1]), packet.UnsupportedProtocolVersion)}
				err = nil
			}
		}
		if err != nil && t == packet.PUBLISH {
			err = fmt.Errorf("%w: %w", errMalformedMessage, err)
		}
		if err != nil {
			return packets, b, err
		}
		if d, ok := p.(*packet.Disconnect); ok {
			return packets, b, fmt.Errorf("disconnected: %w", goodbye{d.Code, d.ReasonString})
		}
		packets = append(packets, forward.Packet{Packet: p})
		b = b[n:]
	}
}

// write is the peer's writing goroutine. After an error it stops silently, and the reading goroutine reports the
// failure, because the broker may have sent a reason.
func (p *peer) write(w io.Writer) {
	for {
		select {
		case <-p.closed:
			return
		case b := <-p.writes:
			if _, err := w.Write(b); err != nil {
				return
			}
		}
	}
}

// writer returns the channel for handing p.unsent to the writing goroutine. It returns nil if there is nothing to send.
func (p *peer) writer() chan<- []byte {
	if len(p.unsent) == 0 {
		return nil
	}
	return p.writes
}

func (p *peer) send(x packet.Packet) { p.unsent = x.Append(p.unsent, p.version) }

func (p *peer) ack(t packet.Type, id uint16) {
	p.unsent = packet.AppendAck(p.unsent, t, p.version, id, packet.Success)
}

// refuse is like ack, with an error code.
func (p *peer) refuse(t packet.Type, id uint16) {
	p.unsent = packet.AppendAck(p.unsent, t, p.version, id, packet.ImplementationSpecificError)
}

// keepAlive sends a PINGREQ when it is due. It returns an error if the broker is silent or does not read.
func (p *peer) keepAlive() error {
	if p.active.Swap(false) {
		p.heard = time.Now()
	}
	patience := p.interval * 3 / 2
	switch {
	case patience > 0 && time.Now().After(p.uplink.Extend(p.heard.Add(patience), patience)):
		return fmt.Errorf("%s has not answered for %v", p.name, patience)
	case len(p.unsent) > maxHeld:
		return fmt.Errorf("%s does not read", p.name)
	case p.interval > 0 && p.connack != nil && time.Since(p.pinged) > p.interval/2:
		p.ping()
	}
	return nil
}

func (p *peer) ping() {
	p.pinged = time.Now()
	p.pings++
	p.send(&packet.Pingreq{})
}

// awaited tracks an acknowledgement that a broker has yet to send.
type awaited struct {
	pings   int           // peer.pings when the question was sent
	reached time.Time     // when a later PINGREQ was found answered
	asked   time.Duration // echoes.clock when the question was sent
}

// withholds reports whether the acknowledgement a is overdue by one and a half keep alive intervals. The time starts
// when the broker answers a ping that was sent after the request, so a slow network does not count.
func (p *peer) withholds(a *awaited) bool {
	if a.reached.IsZero() && p.pongs > a.pings {
		a.reached = time.Now()
	}
	return !a.reached.IsZero() && time.Since(a.reached) > p.interval*3/2
}

var errWithheld = errors.New("answers pings, but withholds an acknowledgement")

// await waits for the next packet of type t. It keeps packets of other types for takeEarly.
func (p *peer) await(ctx context.Context, t packet.Type) (packet.Packet, error) {
	const maxPackets = 1 << 20
	answer := awaited{pings: p.pings}
	for held := 0; ; {
		for ; p.searched < len(p.early.packets); p.searched++ {
			switch x := p.early.packets[p.searched].Packet; x.Type() {
			case t:
				p.early.packets = slices.Delete(p.early.packets, p.searched, p.searched+1)
				return x, nil
			case packet.PINGRESP:
				p.early.packets = slices.Delete(p.early.packets, p.searched, p.searched+1)
				p.searched--
				p.pongs++
			default:
				held += x.Length(p.version)
			}
		}
		if p.withholds(&answer) {
			return nil, fmt.Errorf("wait for %v: %s %w", t, p.name, errWithheld)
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
		case <-time.After(forward.FirstPause):
		}
	}
}

func (p *peer) unexpected(t packet.Type) error {
	return fmt.Errorf("%s has sent an unexpected %v", p.name, t)
}

func (p *peer) takeEarly() (b batch) {
	b = p.early
	p.early = batch{}
	p.searched = 0
	return b
}
