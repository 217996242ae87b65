//go:build unix

package stories

import (
	"bytes"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/packet"
)

// event is something that the model learns after the requests of a line, in the order in which it happened.
type event struct {
	kind          eventKind
	at            time.Time
	client        string
	topic, name   string // of the message; name is "" if the broker does not tell it
	why           broker.DropReason
	link          *link
	publish       *packet.Publish // nil with scarce room, where it would count as memory of the broker
	dup, retained bool
	ack           packet.Ack
	behind        int // the acknowledgements before it in its write
}

type eventKind int

const (
	received eventKind = iota
	acknowledged
	dropped
)

// nameOf returns the name of a message. It is its payload without the padding.
func nameOf(p *packet.Publish) string {
	if len(p.Payload()) == 0 {
		return "empty"
	}
	name, _, _ := bytes.Cut(p.Payload(), []byte(" "))
	return string(name)
}

// client is what a client remembers between its connections.
type client struct {
	id         string
	last       words // its last connect
	link       *link // nil without a connection
	holds      bool
	stalls     bool
	slow       bool
	rejects    bool
	packetID   uint16
	unreleased []*request   // its QoS 2 messages without a PUBCOMP
	late       []packet.Ack // the PUBACKs that it still owed when a connection ended
	only       string       // see mayUse
}

// link is a connection.
type link struct {
	*client
	socket     *socket
	node       int
	version    packet.Version
	in, out    []byte
	requests   []*request   // those without an answer
	owed       []packet.Ack // acknowledgements that it has not sent yet
	deaf       bool         // it is ending, so it sends nothing more
	closed     bool
	restsUntil time.Time // if it is slow

	// The rest belongs to the model.
	session *session
	window  int             // its Receive Maximum
	flying  map[uint16]bool // the messages on this connection that are not acknowledged completely
	slack   int             // acknowledgements of its last write that the broker may not have read when it sends

	ackedUnread int       // the last step in which it has acknowledged a message while it stalled
	unread      int       // the first step of which it may not have read everything
	unreadAt    time.Time // when that step began
}

// request is a packet of a client, with the broker's answer.
type request struct {
	words
	id       uint16
	message  *message
	answered bool
	code     packet.Reason
	present  bool // Session Present
	released bool // its PUBREL was sent
}

func (l *link) send(p packet.Packet) { l.out = p.Append(l.out, l.version) }

// ask returns a request with a new packet identifier, and awaits its answer.
func (l *link) ask(w words) *request {
	l.packetID++
	r := &request{words: w, id: l.packetID}
	l.requests = append(l.requests, r)
	return r
}

func (l *link) sendMessage(r *request, dup bool) {
	m := r.message.encode()
	o := packet.PublishOpts{QoS: m.QoS, Retain: m.Retain, Dup: dup, ID: r.id, Expiry: m.Expiry}
	l.out = packet.AppendMessage(l.out, &m, l.version, o)
}

// resume continues the client's QoS 2 messages in a session that is present [MQTT-4.4.0-1]. A client that has withheld
// a PUBREL behaves as if the PUBREC was lost.
func (l *link) resume(present bool) {
	if !present {
		l.unreleased = nil
		l.late = nil
	}
	for _, r := range l.unreleased {
		if r.released {
			l.send(&packet.Ack{Kind: packet.PUBREL, ID: r.id})
		} else {
			l.sendMessage(r, true)
		}
	}
}

// exchange writes and reads what the socket allows. It reports whether anything has moved.
func (l *link) exchange(buffer []byte, record func(event)) (moved bool) {
	if len(l.out) > 0 {
		n, err := l.socket.offer(l.out)
		l.out = l.out[n:]
		moved = n > 0
		if err != nil || len(l.out) == 0 {
			l.out = nil
		}
	}
	if l.stalls && len(l.requests) == 0 && l.client.link == l {
		return moved
	}
	n, ended := l.socket.poll(buffer)
	for l.in = append(l.in, buffer[:n]...); ; {
		p, size, err := packet.Parse(l.in, 0, l.version)
		check(err)
		if size == 0 {
			break
		}
		l.in = l.in[size:]
		l.handle(p, record)
	}
	if len(l.in) == 0 || ended { // a large buffer would count as memory of the broker
		l.in = nil
	}
	if ended {
		l.close()
	}
	return moved || n > 0 || ended
}

func (l *link) close() {
	l.closed = true
	l.requests = nil
	for _, a := range l.owed {
		if a.Kind == packet.PUBACK {
			l.late = append(l.late, a)
		}
	}
	l.owed = nil
	check(l.socket.Close())
	if l.client.link == l {
		l.client.link = nil
	}
}

func (l *link) handle(p packet.Packet, record func(event)) {
	if *transcript {
		name := ""
		if m, ok := p.(*packet.Publish); ok {
			name = nameOf(m) + ": "
		}
		tell("\t%s gets %s%v", l.id, name, p)
	}
	switch p := p.(type) {
	case *packet.Connack:
		l.answer(l.requests[0].id, p.Code).present = p.SessionPresent
		if !p.Code.Failed() {
			l.resume(p.SessionPresent)
		}
	case *packet.Suback:
		l.answer(p.ID, p.Codes[0])
	case *packet.Unsuback:
		l.answer(p.ID, packet.Success)
	case *packet.Publish:
		record(event{kind: received, link: l, publish: p, topic: string(p.Topic()), name: nameOf(p), dup: p.Dup(), retained: p.Retain()})
		if p.QoS() > 0 {
			l.owed = append(l.owed, packet.Ack{Kind: []packet.Type{1: packet.PUBACK, 2: packet.PUBREC}[p.QoS()], ID: p.ID})
		}
	case *packet.Ack:
		l.handleAck(p)
	}
}

func (l *link) handleAck(p *packet.Ack) {
	switch p.Kind {
	case packet.PUBACK:
		l.answer(p.ID, p.Code)
	case packet.PUBREC:
		if r := l.answer(p.ID, p.Code); !p.Code.Failed() {
			l.owed = append(l.owed, packet.Ack{Kind: packet.PUBREL, ID: p.ID})
			if r.message != nil {
				l.unreleased = append(l.unreleased, r)
			}
		}
	case packet.PUBREL:
		l.owed = append(l.owed, packet.Ack{Kind: packet.PUBCOMP, ID: p.ID})
	case packet.PUBCOMP:
		l.unreleased = slices.DeleteFunc(l.unreleased, func(r *request) bool { return r.id == p.ID })
	}
}

// answer completes a request. It returns an empty one for a message that was sent again.
func (l *link) answer(id uint16, code packet.Reason) *request {
	i := slices.IndexFunc(l.requests, func(r *request) bool { return r.id == id })
	if i < 0 {
		return &request{}
	}
	r := l.requests[i]
	r.answered = true
	r.code = code
	l.requests = slices.Delete(l.requests, i, i+1)
	return r
}

// A slow client sends slowAcks acknowledgements, and then rests.
const (
	slowAcks = 4
	slowRest = 25 * time.Millisecond
)

// owes reports whether the client has acknowledgements that it is going to send by itself.
func (l *link) owes() bool { return !l.holds && !l.deaf && len(l.owed) > 0 }

// isIdle reports whether the client reads, and its window is empty. A message takes room there until its PUBCOMP.
func (l *link) isIdle() bool {
	owesPubcomp := slices.ContainsFunc(l.owed, func(a packet.Ack) bool { return a.Kind == packet.PUBCOMP })
	return !l.stalls && len(l.flying) == 0 && !owesPubcomp
}

// work sends the acknowledgements that are due, and reports whether there were any.
func (l *link) work(record func(event)) bool {
	n := len(l.owed)
	if !l.owes() || time.Now().Before(l.restsUntil) {
		return false
	}
	if l.slow {
		n = slowAcks
		l.restsUntil = time.Now().Add(slowRest)
	}
	l.acknowledge(n, record)
	return true
}

// acknowledgeLate sends the PUBACKs of earlier connections, like a worker that has finished its old jobs.
func (l *link) acknowledgeLate(record func(event)) {
	n := len(l.late)
	l.owed = append(l.late, l.owed...)
	l.late = nil
	l.acknowledge(n, record)
}

// acknowledge sends the n oldest acknowledgements that the client owes.
func (l *link) acknowledge(n int, record func(event)) {
	n = min(n, len(l.owed))
	for i, a := range l.owed[:n] {
		if l.rejects && l.version == packet.V5 && (a.Kind == packet.PUBACK || a.Kind == packet.PUBREC) {
			a.Code = rejection
		}
		l.send(&a)
		if a.Kind != packet.PUBREL {
			record(event{kind: acknowledged, link: l, ack: a, behind: i})
			continue
		}
		for _, r := range l.unreleased {
			r.released = r.released || r.id == a.ID
		}
	}
	l.owed = l.owed[n:]
}
