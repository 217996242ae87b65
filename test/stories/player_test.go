//go:build unix

package stories

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/packet"
)

// player tells a story to a site, and tells the model what happens.
type player struct {
	site
	model   *model
	clients map[string]*client
	links   []*link
	old     map[string]bool // the clients that use MQTT 3.1.1 at some time
	buffer  []byte
	names   int // of messages

	mu     sync.Mutex // guards events
	events []event
}

// play returns the first failure of a story, or nil.
func play(t *testing.T, on shape, s story) (f *failure) {
	synctest.Test(t, func(*testing.T) {
		time.Sleep(time.Until(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC))) // the broker distrusts a clock before 2026
		p := &player{clients: map[string]*client{}, old: map[string]bool{}, buffer: make([]byte, 8<<10)}
		p.shape, p.settings, p.dropped = on, s.settings(), p.record
		p.rules = &rules{filter: p.settings.has("filter"), denied: map[rule]bool{}}
		p.model = newModel(on, p.settings, p.rules)
		for _, line := range s {
			if id, parts := parse(line); parts[0].has("v3") {
				p.old[id] = true
			}
		}
		p.open()
		p.tell(s...)
		p.finish()
		for _, l := range p.links {
			l.close()
		}
		p.close()
		f = p.model.failure
	})
	return f
}

func (p *player) tell(lines ...string) {
	for _, line := range lines {
		if p.model.failure != nil {
			return
		}
		if p.model.line = line; *transcript {
			tell("%s", line)
		}
		if id, parts := parse(line); id == "" {
			p.operate(parts[0])
		} else {
			if p.clients[id] == nil {
				p.clients[id] = &client{id: id, last: words{"connect"}}
			}
			p.act(p.clients[id], parts)
		}
	}
}

// finish lets all clients collect what waits for them, and a new one the retained messages.
func (p *player) finish() {
	if p.full.Load() {
		p.tell("disk free")
	}
	for _, id := range slices.Sorted(maps.Keys(p.clients)) {
		if c := p.clients[id]; c.holds {
			p.tell(id + " ack")
		}
		if s := p.model.session(id); s != nil && s.link == nil {
			p.tell(fmt.Sprint(id, " connect keep=3600 node=", p.clients[id].last.number("node")))
		}
	}
	p.tell("last sub # qos=1")
	if p.model.awaitsCounts() {
		p.tell("wait 6") // the stores look for expired messages every five seconds
	}
	p.model.finish()
	for _, n := range p.nodes {
		if missing := n.uncounted(); missing > 0 {
			p.model.fail("not counted", "the counters lack %d drops", missing)
		}
	}
}

func (p *player) record(e event) {
	if e.at = time.Now(); *transcript && e.kind == dropped {
		tell("\tdropped for %q: %s %s, %v", e.client, e.name, e.topic, e.why)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.events = append(p.events, e)
}

// step waits for the effects of what was just done, and calls explain to tell the model about it. It does not end near
// a deadline, where the model could not know whether that has passed.
func (p *player) step(explain func()) {
	p.settle()
	explain()
	for d := p.model.uncertainFor(); d > 0; d = p.model.uncertainFor() {
		p.pass(d)
	}
	p.mu.Lock()
	events := p.events
	p.events = nil
	p.mu.Unlock()
	p.model.account(events)
}

// pass lets time pass, in which the clients continue to read.
func (p *player) pass(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); p.settle() {
		time.Sleep(min(time.Until(end), time.Second/2))
	}
}

// settle returns when neither the broker nor a client has anything to do.
func (p *player) settle() {
	const pause = 25 * time.Millisecond // a node collects acknowledgements for 20 ms
	for end := time.Now().Add(15 * time.Second); time.Now().Before(end); {
		p.exchange()
		time.Sleep(pause)
		if !p.exchange() && !slices.ContainsFunc(p.links, func(l *link) bool { return len(l.requests) > 0 }) {
			return
		}
	}
	p.model.fail("no rest", "the broker does not answer, or does not stop sending")
}

// exchange moves packets without letting time pass. Clients acknowledge only when they have read everything, so that
// the model sees what was in flight.
func (p *player) exchange() (moved bool) {
	for {
		synctest.Wait()
		again := false
		for _, l := range p.links {
			again = l.exchange(p.buffer, p.record) || again
		}
		p.links = slices.DeleteFunc(p.links, func(l *link) bool { return l.closed })
		if !again {
			for _, l := range p.links {
				if !l.holds && !l.deaf && len(l.owed) > 0 {
					l.acknowledge(len(l.owed), p.record)
					again = true
				}
			}
		}
		if !again {
			return moved
		}
		moved = true
	}
}

// operate does what a line without a client says.
func (p *player) operate(w words) {
	switch w[0] {
	case "wait":
		p.pass(seconds(must(strconv.Atoi(w[1]))))
		p.step(func() {})
	case "deny", "allow":
		p.rules.set(rule{w[1], w[2], w[3]}, w[0] == "deny")
		for _, n := range p.nodes {
			n.Reauthorize()
		}
		p.step(p.model.changeRules)
	case "disk":
		if p.shape == onDisk {
			p.full.Store(w[1] == "full")
			p.pass(time.Second) // the store looks once a second
			p.step(func() { p.model.diskFull = p.full.Load() })
		}
	case "restart", "kill":
		p.restart(w)
	}
}

func (p *player) restart(w words) {
	one := p.shape == inCluster && w.number("node") > 0
	hit := func(i int) bool { return !one || i == w.number("node")-1 }
	var cut []*link
	for _, l := range p.links {
		if l.deaf = hit(l.node); l.deaf {
			cut = append(cut, l)
		}
	}
	files := map[int]*vfs.MemFS{}
	for i, n := range p.nodes {
		switch {
		case !hit(i):
		case w[0] == "kill":
			files[i] = n.kill()
		default:
			files[i] = n.files
			p.stop(n)
		}
	}
	for _, l := range cut {
		l.close()
	}
	p.links = slices.DeleteFunc(p.links, func(l *link) bool { return l.closed })
	if one {
		p.pass(seconds(w.number("down")))
	}
	for i := range p.nodes {
		if hit(i) {
			p.start(i, files[i])
		}
	}
	p.step(func() { p.model.restart(cut, w[0] == "kill") })
}

// stop shuts a node down while its clients read the rest.
func (p *player) stop(n *node) {
	for n.stop(); !n.ended.Load(); {
		p.settle()
	}
}

// act does what a line with a client says.
func (p *player) act(c *client, parts []words) {
	switch w, l := parts[0], c.link; w[0] {
	case "connect":
		p.connect(c, w)
	case "hold":
		c.holds = true
	case "ack":
		if c.holds = c.holds && w.has("one"); l != nil {
			l.acknowledge(1, p.record)
			p.step(func() {})
		}
	case "drop", "disconnect":
		if l != nil {
			p.leave(l, w)
		}
	default:
		if l == nil {
			p.connect(c, c.last)
		}
		if c.link != nil && p.model.failure == nil {
			p.write(c.link, parts)
		}
	}
}

func (p *player) connect(c *client, w words) {
	l := &link{client: c, node: max(w.number("node")-1, 0) % len(p.nodes), version: packet.V5}
	k := packet.Connect{ClientID: c.id, CleanStart: w.has("clean"), SessionExpiry: uint32(w.number("keep"))}
	if k.ReceiveMax = uint16(w.number("window")); w.has("v3") {
		l.version, k.CleanStart, k.SessionExpiry, k.ReceiveMax = packet.V311, k.SessionExpiry == 0, min(k.SessionExpiry, 1)*3600, 0
	}
	r := l.ask(w)
	if name := w.text("will"); name != "" {
		r.message = p.newMessage(l, name, w)
		if k.Will = (&packet.Will{Message: r.message.encode()}); !w.has("v3") {
			k.Will.Delay = uint32(w.number("delay"))
		}
	}
	k.Version, l.socket = l.version, p.nodes[l.node].listener.dial()
	l.send(&k)
	p.links, c.last = append(p.links, l), w
	p.step(func() {
		if p.model.connect(l, &k, r); !l.closed {
			c.link = l
		}
	})
}

func (p *player) leave(l *link, w words) {
	will := w[0] == "drop" || w.has("will") && l.version == packet.V5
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
			if w[0] == "sub" && !p.mayUse(l.client, w[1]) || l.closed {
				continue
			}
			all = append(all, p.request(l, w))
			// A refusal ends a 3.1.1 connection, and nobody could tell what became of the packets behind it.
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
		if l.sendMessage(r, false); r.message.qos == 0 {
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
	if m.size, m.will = w.number("size"), w[0] == "connect"; w.has("empty") {
		m.name, m.size = "empty", 0
	}
	if l.version == packet.V5 {
		m.expiry = w.number("expiry")
	}
	return m
}

func (m *message) encode() packet.Message {
	x := packet.Message{Topic: m.topic, QoS: m.qos, Retain: m.retain, Expiry: uint32(m.expiry), HasExpiry: m.expiry > 0}
	if m.name != "empty" {
		x.Payload = fmt.Appendf(nil, "%-*s", m.size, m.name)
	}
	return x
}

func tell(format string, args ...any) {
	fmt.Printf(time.Now().UTC().Format("04:05.000 ")+format+"\n", args...)
}
