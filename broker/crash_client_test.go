package broker

import (
	"hash/fnv"
	"net"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// client is a client identifier with what it is doing and what it was promised. Its methods are called with the
// ledger's lock held.
type client struct {
	l    *ledger
	id   string
	v    packet.Version
	keen bool // a subscriber that never ends its session
	link *link

	be, notBe bool // the broker may have a session, or may have none
	transient bool // the current session ends with the connection
	lost      bool // it has asked for a new session, and does not know whether it got one
	gen       int  // counts the moments at which the session may have ended
	subs      map[string]*sub
	asked     map[string]int // SUBSCRIBEs by filter
	brings    []expectedRetained
	wills     []*msg // that may still be published or discarded

	out     []*flight         // published and not completed, in order
	seq     map[string]int    // number of publishes by topic
	inbound map[uint16]string // QoS 2 messages without their PUBREL
	owed    map[string]*msg   // must arrive and be acknowledged
	done    map[string]bool   // acknowledged
	got     map[string]int    // number of deliveries
	got2    map[string]int    // number of QoS 2 deliveries in this session
	newest  map[order]int     // the last position in an order
}

// order identifies messages that must arrive in order.
type order struct {
	from, topic string
	qos         packet.QoS
}

// sub is what is known about a subscription. The first value was valid when no request was pending, and the others were
// requested since.
type sub struct {
	vals []value
	gen  int // counts the moments at which it may have ended
}

type value struct {
	on  bool
	qos packet.QoS
	req int // the clock of the request
}

// certain reports whether messages are queued for it in any case.
func (s *sub) certain() bool {
	return !slices.ContainsFunc(s.vals, func(v value) bool { return !v.on || v.qos == 0 })
}

// expectedRetained is a retained message that a subscription has to bring, unless another one replaces it.
type expectedRetained struct {
	m   *msg
	sub *sub
	gen [2]int
}

// flight is a QoS 1 or 2 message on its way to the broker.
type flight struct {
	m    *msg
	id   uint16
	rec  bool // its PUBREC has arrived
	rels int  // PUBRELs that were sent
	held bool // the PUBREL is held back
}

// link is one connection of a client.
type link struct {
	c       *client
	conn    net.Conn
	life    int
	online  bool
	closed  bool // by the broker
	left    bool // a DISCONNECT was sent
	ends    bool // and the session ends with it
	clean   bool
	expiry  uint32
	prior   [2]bool // be and notBe before the CONNECT
	req     int
	will    *msg
	asks    map[uint16]ask // SUBSCRIBEs and UNSUBSCRIBEs without an answer
	next    uint16
	seen    map[string]bool
	held    []reply
	pongs   int
	packets int
}

type ask struct {
	filters []string
	req     int
	off     bool
}

// reply is an acknowledgement that the client holds back.
type reply struct {
	p    packet.Packet
	done string
}

func newClient(l *ledger, id string, v packet.Version) *client {
	c := &client{l: l, id: id, v: v, notBe: true, subs: map[string]*sub{}, asked: map[string]int{}, seq: map[string]int{},
		inbound: map[uint16]string{}, owed: map[string]*msg{}, done: map[string]bool{}, got: map[string]int{},
		got2: map[string]int{}, newest: map[order]int{}}
	l.clients = append(l.clients, c)
	return c
}

// lives reports whether the broker certainly has a session that outlives the connection.
func (c *client) lives() bool { return c.be && !c.notBe }

func (c *client) gens(s *sub) [2]int { return [2]int{c.gen, s.gen} }

// mayEnd records that the session may have ended from now on, so that nothing has to arrive.
func (c *client) mayEnd() {
	c.gen++
	c.owed = map[string]*msg{}
}

func (c *client) sub(filter string) *sub {
	s := c.subs[filter]
	if s == nil {
		s = &sub{vals: []value{{}}}
		c.subs[filter] = s
	}
	return s
}

// ask records a requested change of a subscription.
func (c *client) ask(filter string, v value) {
	s := c.sub(filter)
	s.vals = append(s.vals, v)
	if !v.on || v.qos == 0 {
		s.gen++
	}
}

// answered records that a request was completed, and with it all earlier ones.
func (c *client) answered(filter string, req int) {
	s := c.sub(filter)
	if i := slices.IndexFunc(s.vals, func(v value) bool { return v.req == req }); i > 0 {
		s.vals = s.vals[i:]
	}
}

// connect sends a CONNECT on a new connection, and ignores the old one. A client that does not know whether it has a
// session must begin a new one, because it could not continue an unknown session.
func (c *client) connect(conn net.Conn, p packet.Connect) *link {
	l := c.l
	if c.transient && !c.be { // its session has ended with the connection
		c.fresh()
	}
	p.CleanStart = p.CleanStart || (c.be && c.notBe) || c.lost
	c.lost = p.CleanStart
	k := &link{c: c, conn: conn, life: l.life, clean: p.CleanStart, expiry: p.SessionExpiry, prior: [2]bool{c.be, c.notBe},
		asks: map[uint16]ask{}, seen: map[string]bool{}}
	if c.v < packet.V5 {
		k.expiry = neverExpires
		if p.CleanStart {
			k.expiry = 0
		}
	}
	p.ClientID = c.id
	p.Version = c.v
	if w := p.Will; w != nil {
		k.will = &msg{name: string(w.Payload), from: "will", topic: w.Topic, qos: w.QoS, will: &will{delay: w.Delay, expiry: k.expiry}}
		l.msgs[k.will.name] = k.will
	}
	k.req = l.note(c.id, "connects:", &p)
	for _, m := range c.wills {
		m.will.ended = m.will.ended || p.CleanStart
		if !p.CleanStart && m.will.delay > 0 && !l.last {
			m.will.maybe = true
		}
	}
	switch {
	case k.expiry > 0:
		c.be = true
	default:
		c.notBe = true
	}
	if p.CleanStart {
		for f := range c.subs {
			c.ask(f, value{req: k.req})
		}
	}
	if p.CleanStart || k.expiry == 0 {
		c.mayEnd()
	}
	for _, f := range c.out {
		f.held = false
	}
	c.link = k
	k.write(&p)
	l.readers.Go(k.read)
	return k
}

func (k *link) write(all ...packet.Packet) {
	var b []byte
	for _, x := range all {
		b = x.Append(b, k.c.v)
	}
	k.conn.Write(b) // if it fails, the broker has not received it
}

// send sends a packet, and records that.
func (k *link) send(x packet.Packet) {
	k.c.l.note(k.c.id, ">", x)
	k.write(x)
}

// read passes packets to the client until the connection ends.
func (k *link) read() {
	l := k.c.l
	var buf []byte
	chunk := chunks.Get().(*[64 << 10]byte)
	defer chunks.Put(chunk)
	for {
		n, err := k.conn.Read(chunk[:])
		buf = append(buf, chunk[:n]...)
		l.mu.Lock()
		for {
			x, n, bad := packet.Parse(buf, 0, k.c.v)
			if bad != nil {
				l.fault("%s receives rubbish: %v", k.c.id, bad)
				buf = nil
			}
			if n == 0 {
				break
			}
			buf = buf[n:]
			if k.listens() {
				k.packets++
				if x.Type() != packet.PINGRESP {
					l.note(k.c.id, "<", x)
				}
				k.receive(x)
				l.news.Broadcast()
			}
		}
		if err != nil {
			k.closed = true
			if k.listens() {
				k.end()
			}
			l.news.Broadcast()
			l.mu.Unlock()
			k.conn.Close()
			return
		}
		l.mu.Unlock()
	}
}

// listens reports whether the client still uses the connection, and the broker has not been stopped.
func (k *link) listens() bool { return k.c.link == k && !k.c.l.cut && k.life == k.c.l.life }

// end records that the broker has closed the connection.
func (k *link) end() {
	c := k.c
	c.l.note(c.id, "is disconnected")
	c.link = nil
	switch {
	case k.left:
		if !c.l.faulty { // the effect of the DISCONNECT is on the disk
			if k.will != nil && k.will.will.away {
				k.will.will.never = true
			}
			if k.ends {
				c.be = false
				c.notBe = true
			}
		}
	case !c.l.faulty:
		c.l.fault("%s: the broker closes the connection", c.id)
	}
}

func (k *link) receive(x packet.Packet) {
	c := k.c
	l := k.c.l
	if _, ok := x.(*packet.Connack); !ok && !k.online {
		l.fault("%s gets %v before its CONNACK", c.id, x)
		return
	}
	switch x := x.(type) {
	case *packet.Connack:
		k.connected(x)
	case *packet.Suback:
		a := k.asks[x.ID]
		delete(k.asks, x.ID)
		for i, f := range a.filters {
			if !x.Codes[i].Failed() {
				c.answered(f, a.req)
				c.expect(f, x.Codes[i])
			} else if !l.faulty {
				l.fault("%s: subscription to %s is refused", c.id, f)
			}
		}
	case *packet.Unsuback:
		a := k.asks[x.ID]
		delete(k.asks, x.ID)
		for _, f := range a.filters {
			c.answered(f, a.req)
		}
	case *packet.Publish:
		k.onPublish(x)
	case *packet.Ack:
		k.onAck(x)
	case *packet.Pingresp:
		k.pongs++
		k.packets--
	case *packet.Disconnect:
		if !l.faulty {
			l.fault("%s: %v", c.id, x)
		}
	}
}

// expect records the retained messages that a subscription has to bring.
func (c *client) expect(filter string, granted packet.Reason) {
	s := c.subs[filter]
	if !c.lives() || !s.certain() || granted == 0 {
		return
	}
	for name, all := range c.l.kept {
		m := all[len(all)-1]
		if topic.Match(filter, name) && m.name != "" && m.acked != 0 && m.acked < s.vals[0].req && m.qos > 0 && c.l.retained(m) {
			c.brings = append(c.brings, expectedRetained{m, s, c.gens(s)})
		}
	}
}

// connected handles the CONNACK.
func (k *link) connected(a *packet.Connack) {
	c := k.c
	l := k.c.l
	if a.Code.Failed() {
		if !l.faulty {
			l.fault("%s: %v", c.id, a)
		}
		c.link = nil
		return
	}
	switch present := a.SessionPresent; {
	case present && k.clean:
		l.fault("%s: a session is present after a clean start", c.id)
	case present && !k.prior[0]:
		l.fault("%s: a session is present that has ended", c.id)
	case !present && !k.clean && !k.prior[1]:
		l.fault("%s: the session is gone", c.id)
	}
	if !a.SessionPresent {
		c.fresh()
	}
	c.transient = k.expiry == 0
	c.be = !c.transient
	c.notBe = c.transient
	k.online = true
	c.lost = false
	for _, m := range c.wills {
		w := m.will
		if a.SessionPresent && w.delay > 0 && w.expiry > 0 && !w.ended && !l.last {
			w.never = true // [MQTT-3.1.3-9]
		}
	}
	c.wills = nil
	if m := k.will; m != nil {
		m.will.stored = k.expiry > 0 || a.SessionPresent
		m.sent = l.clock
		m.cands = l.candidates(m.topic, m.qos)
		c.wills = append(c.wills, m)
	}
	for _, f := range c.out {
		if f.rec {
			k.pubrel(f)
		} else {
			k.sendPublish(f, true)
		}
	}
}

// fresh begins a session that is new to the broker.
func (c *client) fresh() {
	c.mayEnd()
	for _, s := range c.subs {
		s.vals = []value{{}}
		s.gen++
	}
	c.inbound = map[uint16]string{}
	c.out = nil
	if c.transient {
		c.got2 = map[string]int{}
	}
}

// decides returns a random decision of the client, which is the same in each run with the same seed.
func (c *client) decides(about string) bool {
	h := fnv.New64a()
	h.Write([]byte(c.id + " " + about))
	return c.l.last || (h.Sum64()^c.l.seed*0x9E3779B97F4A7C15)%4 != 0
}

// answer acknowledges a message, or holds the acknowledgement back.
func (k *link) answer(typ packet.Type, id uint16, name, done string) {
	h := reply{&packet.Ack{Kind: typ, ID: id}, done}
	// in the order of the messages [MQTT-4.6.0-2]
	if (len(k.held) > 0 && typ == k.held[len(k.held)-1].p.Type()) || !k.c.decides(typ.String()+name) {
		k.held = append(k.held, h)
		return
	}
	k.give(h)
}

func (k *link) give(h reply) {
	if h.done != "" {
		k.c.done[h.done] = true
		delete(k.c.owed, h.done)
	}
	k.send(h.p)
}

func (k *link) onPublish(p *packet.Publish) {
	c := k.c
	l := k.c.l
	name, _, _ := strings.Cut(string(p.Payload()), "|")
	m := l.msgs[name]
	if m == nil && name != "" {
		l.fault("%s gets %s, which nobody has sent", c.id, name)
		return
	}
	done := name
	if p.Retain() {
		done = ""
	}
	switch p.QoS() {
	case 1:
		c.delivered(k, m, p)
		k.answer(packet.PUBACK, p.ID, name, done)
	case 2:
		held, again := c.inbound[p.ID]
		switch {
		case again && held != name:
			l.fault("%s gets %s under identifier %d, which stands for %s: it is swallowed", c.id, name, p.ID, held)
		case !again:
			c.inbound[p.ID] = name
			c.delivered(k, m, p)
		}
		k.answer(packet.PUBREC, p.ID, name, done)
	default:
		c.delivered(k, m, p)
	}
}

// delivered handles a message that the client does not know to be a duplicate.
func (c *client) delivered(k *link, m *msg, p *packet.Publish) {
	if m == nil { // it clears a retained message
		return
	}
	l := c.l
	if m.topic != string(p.Topic()) {
		l.fault("%s gets %s with topic %s", c.id, m.name, p.Topic())
	}
	if p.QoS() > m.qos {
		l.fault("%s gets %s with QoS %d", c.id, m.name, p.QoS())
	}
	key := m.name
	if p.Retain() {
		key = "retained " + key
		c.got[key]++
		if p.QoS() < 2 {
			return
		}
		n := 0
		for f, k := range c.asked {
			if topic.Match(f, m.topic) {
				n += k * l.life // messages from before a crash may be delivered again
			}
		}
		c.got2[key]++
		if c.got2[key] > n {
			l.fault("%s gets the retained %s %d times for %d subscriptions", c.id, m.name, c.got2[key], n)
		}
		return
	}
	first := c.got[key] == 0
	c.got[key]++
	switch p.QoS() {
	case 0:
		if m.qos == 0 && c.got[key] > 1 {
			l.fault("%s gets %s twice at QoS 0", c.id, m.name)
		}
	case 1:
		if c.got2[key] > 0 || (k.seen[key] && m.lo == m.hi) {
			l.fault("%s gets %s twice", c.id, m.name)
		}
	case 2:
		c.got2[key]++
		if c.got2[key] > 1 {
			l.fault("%s gets %s twice at QoS 2", c.id, m.name)
		}
	}
	k.seen[key] = true
	if m.will != nil {
		if m.will.never {
			l.fault("%s gets the will %s, which was discarded", c.id, m.name)
		}
		return
	}
	o := order{m.from, m.topic, p.QoS()}
	if first && m.hi < c.newest[o] {
		l.fault("%s gets %s, number %d of %s on %s, after number %d", c.id, m.name, m.hi, m.from, m.topic, c.newest[o])
	}
	c.newest[o] = max(c.newest[o], m.lo)
}

func (k *link) onAck(a *packet.Ack) {
	c := k.c
	l := k.c.l
	if a.Kind == packet.PUBREL {
		name := c.inbound[a.ID]
		delete(c.inbound, a.ID)
		k.answer(packet.PUBCOMP, a.ID, name, "")
		return
	}
	i := slices.IndexFunc(c.out, func(f *flight) bool { return f.id == a.ID })
	if i < 0 {
		l.fault("%s gets %v for nothing", c.id, a)
		return
	}
	f := c.out[i]
	if a.Code.Failed() && !(a.Kind == packet.PUBCOMP && a.Code == packet.PacketIdentifierNotFound) {
		if !l.faulty {
			l.fault("%s: %s: %v", c.id, f.m.name, a)
		}
		c.out = slices.Delete(c.out, i, i+1)
		return
	}
	if a.Code == packet.PacketIdentifierNotFound && f.rels == 1 && !l.faulty {
		l.fault("%s: the identifier of %s, %d, is forgotten", c.id, f.m.name, f.id)
	}
	if a.Code == packet.NoMatchingSubscribers && slices.ContainsFunc(f.m.cands,
		func(x candidateSession) bool { return x.gen == x.c.gens(x.sub) }) {
		l.fault("%s is told that nobody gets %s", c.id, f.m.name)
	}
	switch a.Kind {
	case packet.PUBREC:
		f.rec = true
		l.acked(f.m)
		if f.held = !c.decides("PUBREL" + f.m.name); !f.held {
			k.pubrel(f)
		}
	case packet.PUBACK:
		l.acked(f.m)
		fallthrough
	default:
		c.out = slices.Delete(c.out, i, i+1)
	}
}

// publish sends a new message.
func (k *link) publish(name string, q packet.QoS, retain, empty bool, size int) {
	c := k.c
	l := k.c.l
	m := l.publish(c.id, name, q, retain, empty)
	f := &flight{m: m}
	if q > 0 {
		for f.id = 1; slices.ContainsFunc(c.out, func(o *flight) bool { return o.id == f.id }); f.id++ {
		}
		c.out = append(c.out, f)
	}
	m.size = size
	k.sendPublish(f, false)
}

func (k *link) sendPublish(f *flight, dup bool) {
	c := k.c
	m := f.m
	c.seq[m.topic]++
	m.hi = c.seq[m.topic]
	if m.lo == 0 {
		m.lo = m.hi
	}
	var payload []byte
	if m.name != "" {
		payload = append([]byte(m.name+"|"), make([]byte, m.size)...)
	}
	p := pub(packet.Message{Topic: m.topic, Payload: payload, QoS: m.qos, Retain: m.retain}, f.id)
	c.l.note(c.id, ">", p)
	k.conn.Write(packet.AppendPublish(nil, p, c.v, packet.PublishOpts{QoS: m.qos, Retain: m.retain, ID: f.id, Dup: dup && m.qos > 0}))
}

func (k *link) pubrel(f *flight) {
	f.rels++
	k.send(&packet.Ack{Kind: packet.PUBREL, ID: f.id})
}

// id returns the identifier for the next SUBSCRIBE or UNSUBSCRIBE.
func (k *link) id() uint16 {
	k.next++
	return 1000 + k.next
}

func (k *link) subscribe(filter string, q packet.QoS) {
	p := &packet.Subscribe{ID: k.id(), Filters: []packet.Subscription{{Filter: filter, Options: packet.SubOptions(q)}}}
	k.send(p)
	k.c.asked[filter]++
	k.c.ask(filter, value{on: true, qos: q, req: k.c.l.clock})
	k.asks[p.ID] = ask{filters: []string{filter}, req: k.c.l.clock}
}

func (k *link) unsubscribe(filter string) {
	p := &packet.Unsubscribe{ID: k.id(), Filters: []string{filter}}
	k.send(p)
	k.c.ask(filter, value{req: k.c.l.clock})
	k.asks[p.ID] = ask{filters: []string{filter}, req: k.c.l.clock, off: true}
}

// release sends what was held back.
func (k *link) release() {
	all := k.held
	k.held = nil
	for _, h := range all {
		k.give(h)
	}
	for _, f := range k.c.out {
		if f.rec && f.held {
			f.held = false
			k.pubrel(f)
		}
	}
}

// disconnect sends a DISCONNECT. The session stays for expiry seconds; -1: as before.
func (k *link) disconnect(code packet.Reason, expiry int) {
	c := k.c
	d := &packet.Disconnect{Code: code}
	if expiry >= 0 && k.expiry > 0 && c.v >= packet.V5 {
		d.SessionExpiry = uint32(expiry)
		d.HasSessionExpiry = true
	}
	k.left = true
	k.ends = k.expiry == 0 || (d.HasSessionExpiry && expiry == 0)
	k.send(d)
	if k.will != nil && (code == packet.Success || c.v < packet.V5) {
		k.will.will.away = true
	}
	if k.ends {
		c.notBe = true
		c.mayEnd()
	}
}

// drop cuts the connection.
func (k *link) drop() {
	k.c.l.note(k.c.id, "cuts the connection")
	k.c.link = nil
	k.conn.Close()
}

// idle reports whether the broker has answered everything.
func (k *link) idle() bool {
	return len(k.asks) == 0 && !slices.ContainsFunc(k.c.out, func(f *flight) bool { return !f.held })
}
