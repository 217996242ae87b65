//go:build unix

package stories

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// act does what a line with a client says.
func (p *player) act(c *client, parts []words) {
	mustRead := slices.ContainsFunc(parts, func(w words) bool { return !slices.Contains(words{"stall", "hold", "ack", "sub"}, w[0]) })
	if mustRead {
		p.catchUp(c)
	}
	switch w, l := parts[0], c.link; w[0] {
	case "stall":
		c.stalls = true
	case "read":
		c.stalls = false
	case "connect":
		p.connect(c, w)
	case "hold":
		c.holds = true
	case "unlucky":
		p.meetFailure(c, w[1])
	case "reject":
		c.rejects = !c.rejects
	case "slow":
		c.slow = true
	case "ack":
		p.acknowledge(c, w)
	case "drop", "disconnect":
		if l != nil {
			p.leave(l, w)
		}
	default:
		if l == nil {
			p.connect(c, c.last)
		}
		if mustRead && p.model.failure == nil {
			p.catchUp(c) // also on a new connection
		}
		switch {
		case c.link == nil || p.model.failure != nil:
		case w.text("amid") != "" && c.link.session.subs[w[1]] != nil:
			p.replace(c.link, w)
		default:
			p.write(c.link, parts)
		}
	}
}

func (p *player) acknowledge(c *client, w words) {
	if w.has("late") && c.link == nil {
		p.connect(c, c.last)
	}
	c.holds = c.holds && (w.has("one") || w.has("late"))
	switch {
	case c.link == nil || p.model.failure != nil:
		return
	case w.has("late"):
		p.catchUp(c)
		c.link.acknowledgeLate(p.record)
	default:
		c.link.acknowledge(1, p.record)
	}
	p.step(func() {})
}

// catchUp ends the stall of a connection. The model must know what was sent before a connection or subscription ends,
// and the broker does not read from a client whose output is full.
func (p *player) catchUp(c *client) {
	if c.stalls && c.link != nil {
		c.stalls = false
		p.step(func() {})
	}
}

func (p *player) connect(c *client, w words) {
	l, k, r := p.dial(c, w)
	p.step(func() {
		p.model.connect(l, k, r)
		if !l.closed && !r.code.Failed() {
			c.link = l
		}
	})
}

// dial opens a connection, and sends the CONNECT.
func (p *player) dial(c *client, w words) (*link, *packet.Connect, *request) {
	l := &link{client: c, node: max(w.number("node")-1, 0) % len(p.nodes), version: packet.V5}
	k := packet.Connect{ClientID: c.id, CleanStart: w.has("clean"), SessionExpiry: uint32(w.number("keep"))}
	k.ReceiveMax = uint16(w.number("window"))
	k.Username = c.id
	k.HasUsername = true
	if w.has("v3") {
		l.version = packet.V311
		k.CleanStart = k.SessionExpiry == 0
		k.SessionExpiry = min(k.SessionExpiry, 1) * 3600
		k.ReceiveMax = 0
	}
	r := l.ask(w)
	if name := w.text("will"); name != "" {
		r.message = p.newMessage(l, name, w)
		k.Will = (&packet.Will{Message: r.message.encode()})
		if !w.has("v3") {
			k.Will.Delay = uint32(w.number("delay"))
		}
	}
	k.Version = l.version
	l.socket = p.nodes[l.node].listener.dial(len(p.buffer) / 2)
	l.send(&k)
	p.links = append(p.links, l)
	c.last = w
	return l, &k, r
}

func (p *player) leave(l *link, w words) {
	will := w[0] == "drop" || (w.has("will") && l.version == packet.V5)
	switch {
	case w[0] == "drop":
		l.close()
		p.links = slices.DeleteFunc(p.links, func(x *link) bool { return x == l })
	case will:
		l.send(&packet.Disconnect{Code: packet.DisconnectWithWillMessage})
	default:
		l.send(&packet.Disconnect{})
	}
	l.deaf = true
	p.step(func() { p.model.disconnect(l, will) })
}

// write sends packets in one write.
func (p *player) write(l *link, parts []words) {
	var all []*request
	for _, w := range parts {
		for range max(w.number("times"), 1) {
			if (w[0] == "sub" && !p.mayUse(l.client, w[1])) || l.closed {
				continue
			}
			all = append(all, p.request(l, w))
			// A refusal ends a 3.1.1 connection, and the model could not tell what became of the packets behind it.
			if l.version < packet.V5 && (p.full.Load() || p.settings.text("policy") == "refuse") {
				p.step(func() { p.model.request(l, all) })
				all = nil
			}
		}
	}
	if len(all) > 0 {
		p.step(func() { p.model.request(l, all) })
	}
}

// replace replaces a subscription while another client publishes with each QoS. In a cluster the other nodes lag,
// so that messages arrive between the SUBSCRIBE and its SUBACK.
func (p *player) replace(l *link, w words) {
	if q := p.clients["q"]; q == nil || q.link == nil {
		line := p.model.line
		p.tell("q connect node=2")
		p.model.line = line
	}
	q := p.clients["q"].link
	if q == nil || q == l {
		return
	}
	// A subscription that gains or loses its identifier changes the number of copies, so that happens beforehand.
	if sub := l.session.subs[w[1]]; sub != nil && sub.unnamed != (l.version < packet.V5) {
		first := p.request(l, w)
		p.step(func() { p.model.request(l, []*request{first}) })
	}
	p.lag(l.node, 4*time.Millisecond)
	var traffic []*request
	var subscribe *request
	for i := range 6 {
		if i == 1 {
			subscribe = p.request(l, w)
		}
		traffic = append(traffic, p.request(q, words{"pub", w.text("amid"), fmt.Sprint("qos=", (i+1)%3)}))
		p.exchange()
		time.Sleep(time.Millisecond)
	}
	p.lag(l.node, 0)
	p.step(func() {
		p.model.request(q, traffic)
		p.model.request(l, []*request{subscribe})
	})
}

func (p *player) request(l *link, w words) *request {
	r := l.ask(w)
	switch w[0] {
	case "sub":
		l.send(&packet.Subscribe{
			ID: r.id, SubID: p.model.identify(w[1]), Filters: []packet.Subscription{{Filter: w[1], Options: subOptions(l, w)}},
		})
	case "unsub":
		l.send(&packet.Unsubscribe{ID: r.id, Filters: []string{w[1]}})
	case "pub":
		r.message = p.newMessage(l, w[1], w)
		p.model.track(l, r, p.names)
		l.sendMessage(r, false)
		if r.message.qos == 0 {
			l.answer(r.id, packet.Success)
		}
	}
	return r
}

// mayUse reports whether a client may subscribe to a filter. MQTT 3.1.1 does not tell which subscription a message is
// for. So such a client has either one shared subscription or none.
func (p *player) mayUse(c *client, filter string) bool {
	if !strings.HasPrefix(filter, "$share/") {
		filter = "not shared"
	}
	c.only = cmp.Or(c.only, filter)
	return !p.old[c.id] || c.only == filter
}

func subOptions(l *link, w words) packet.SubOptions {
	o := packet.SubOptions(w.number("qos"))
	if l.version < packet.V5 {
		return o
	}
	if w.has("nolocal") && !strings.HasPrefix(w[1], "$share/") { // [MQTT-3.8.3-4]
		o |= packet.NoLocal
	}
	if w.has("rap") {
		o |= packet.RetainAsPublished
	}
	return o | packet.SubOptions(w.number("rh"))<<packet.RetainHandlingShift
}

func (p *player) newMessage(l *link, topic string, w words) *message {
	p.names++
	m := &message{name: fmt.Sprint("m", p.names), from: l.id, topic: topic, qos: packet.QoS(w.number("qos")), retain: w.has("retain")}
	m.size = w.number("size")
	m.will = w[0] == "connect"
	if w.has("empty") {
		m.name = "empty"
		m.size = 0
	}
	if l.version == packet.V5 {
		m.expiry = w.number("expiry")
		m.inProperties = w.has("properties")
	}
	return m
}

func (m *message) encode() packet.Message {
	x := packet.Message{Topic: m.topic, QoS: m.qos, Retain: m.retain, Expiry: uint32(m.expiry), HasExpiry: m.expiry > 0}
	if m.correlation != "" {
		x.Correlation = []byte(m.correlation)
	}
	if m.name != "empty" {
		x.Payload = padded(m.name, m.size)
	}
	if m.inProperties {
		text := base64.RawStdEncoding.EncodeToString(x.Payload[:m.size/4*3])
		for part := range slices.Chunk([]byte(text), math.MaxUint16) {
			x.User = append(x.User, packet.UserProperty{Key: "part", Value: string(part)})
		}
		x.Payload = []byte(m.name)
	}
	return x
}

// padded returns a name, followed by a space and by bytes that no store can compress.
func padded(name string, size int) []byte {
	payload := make([]byte, max(size, len(name)))
	n := copy(payload, name+" ")
	var seed [32]byte
	copy(seed[:], name)
	must(rand.NewChaCha8(seed).Read(payload[n:]))
	return payload
}
