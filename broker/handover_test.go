package broker

import (
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/core/route"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// churnGroups are the shared subscriptions of TestMembersComeAndGo. The subscription identifier is the index plus 1.
var churnGroups = [...]packet.Subscription{
	{Filter: "$share/a/+", Options: 1}, {Filter: "$share/b/#", Options: 1}, {Filter: "$share/c/+", Options: 2},
}

const (
	churnPublishers = 3
	churnMessages   = 1200 // at most; the topic of each is its number
	churnBatch      = 4
)

// TestMembersComeAndGo publishes to shared subscriptions while their members connect, die, unsubscribe and return. One
// durable member never leaves the groups. So each group must get each message, except one that was sent with QoS 2 to a
// session that has ended, and no group may get a message with QoS 2 twice.
func TestMembersComeAndGo(t *testing.T) {
	t.Parallel()
	for _, store := range []string{"memory", "disk"} {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			each(t, func(t *testing.T, io string) {
				x := &churn{t: t, messages: churnMessages}
				if !need.All() {
					x.messages /= 4
				}
				o := Options{
					IO: io, Loops: 3, SysInterval: -1, MaxReconnects: -1, Queue: QueueOptions{MaxMessages: -1},
					Events: Events{Dropped: x.dropped},
				}
				if store == "disk" {
					o.DataDir, o.dataFS = "data", vfs.NewMem()
				}
				x.run(start(t, o))
			})
		})
	}
}

// churn records what has become of the messages.
type churn struct {
	t        *testing.T
	addr     string
	messages int

	mu        sync.Mutex
	receivers [len(churnGroups)][churnMessages]string // the member that has acknowledged it, or received it with QoS 2
	ended     [churnMessages]bool                     // it was dropped with a session
}

func (x *churn) run(r *running) {
	x.addr = r.addr
	var members []*churnMember
	for i := range uint64(7) {
		m := &churnMember{churn: x, id: fmt.Sprint("m", i), durable: i < 4, stays: i == 0, rand: rand.New(rand.NewPCG(28, i))}
		members = append(members, m)
	}
	members[0].connect(true)
	if !members[0].subscribe(0) || !members[0].subscribe(1) || !members[0].subscribe(2) {
		x.t.FailNow()
	}
	var publishers, others sync.WaitGroup
	var published atomic.Bool
	for _, m := range members {
		others.Go(func() {
			for !published.Load() && !x.t.Failed() {
				m.act()
			}
			m.hangUp()
		})
	}
	for i := range churnPublishers {
		p := r.client(fmt.Sprint("p", i))
		publishers.Go(func() { x.publish(p, i) })
	}
	publishers.Wait()
	published.Store(true)
	others.Wait()

	// One member is enough for QoS 1. Messages that were sent with QoS 2 stay with theirs.
	x.drain(members[:1], 0)
	x.drain(members[:1], 1)
	x.drain(members[:4], 2)
}

// publish sends every third message, alternately with QoS 1 and 2.
func (x *churn) publish(p *peer, first int) {
	for n := first; n < x.messages; {
		var b []byte
		open := 0
		for ; open < churnBatch && n < x.messages; open, n = open+1, n+churnPublishers {
			b = message(strconv.Itoa(n), "m", packet.QoS(1+n%2), uint16(n+1)).Append(b, packet.V5)
		}
		for _, err := p.c.Write(b); open > 0; {
			var answer packet.Packet
			if err == nil {
				answer, err = p.read()
			}
			switch a, ok := answer.(*packet.Ack); {
			case !ok || a.Code != packet.Success:
				x.t.Errorf("a publisher got %v, %v; want an acknowledgement", answer, err)
				return
			case a.Kind == packet.PUBREC:
				_, err = p.c.Write((&packet.Ack{Kind: packet.PUBREL, ID: a.ID}).Append(nil, packet.V5))
			default:
				open--
			}
		}
	}
}

// drain lets members acknowledge everything, until a group has all messages.
func (x *churn) drain(members []*churnMember, group int) {
	for _, m := range members {
		if m.peer == nil {
			m.connect(false)
		}
	}
	for begin := time.Now(); !x.t.Failed(); {
		missing := x.missing(group)
		if len(missing) == 0 {
			return
		}
		if time.Since(begin) > wait.Patience {
			x.t.Fatalf("%s lacks %d messages, from number %d on; want all", churnGroups[group].Filter, len(missing), missing[0])
		}
		for _, m := range members {
			m.request(&packet.Pingreq{}, packet.PINGRESP)
		}
	}
}

func (x *churn) missing(group int) (numbers []int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for n, by := range x.receivers[group][:x.messages] {
		if by == "" && !(x.ended[n] && churnGroups[group].Options.QoS() == 2) {
			numbers = append(numbers, n)
		}
	}
	return numbers
}

func (x *churn) dropped(clientID, name string, why DropReason) {
	n, err := strconv.Atoi(name)
	if err != nil || why != DropSessionEnded || n%2 == 0 {
		x.t.Errorf("message %q was dropped for %q: %v; want that only for QoS 2, with its session", name, clientID, why)
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.ended[n] = true
}

func (x *churn) received(by string, p *packet.Publish) {
	n, err := strconv.Atoi(string(p.Topic()))
	ids := p.SubIDs(nil)
	if err != nil || len(ids) != 1 {
		x.t.Errorf("%s got %v; want a number and one subscription identifier", by, p)
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	first := &x.receivers[ids[0]-1][n]
	if p.QoS() == 2 && *first != "" && (*first != by || !p.Dup()) {
		x.t.Errorf("%s and %s got message %d with QoS 2; want it once", *first, by, n)
	}
	*first = by
}

// churnMember is a client that does random things.
type churnMember struct {
	*churn
	id      string
	durable bool
	stays   bool // it never unsubscribes or ends its session
	rand    *rand.Rand
	peer    *peer // nil: it is not connected
	ignores bool  // it acknowledges nothing more on this connection
}

func (m *churnMember) act() {
	switch n, group := m.rand.IntN(20), m.rand.IntN(len(churnGroups)); {
	case m.peer == nil || n == 0: // a takeover, if it is connected
		m.connect(!m.stays && m.rand.IntN(4) == 0)
		if m.peer != nil {
			m.subscribe(group)
		}
	case n == 1:
		m.hangUp()
	case n == 2:
		m.write(&packet.Disconnect{})
		m.hangUp()
	case n == 3:
		m.ignores = true
	case n < 7:
		m.subscribe(group)
	case n < 9 && !m.stays:
		m.request(&packet.Unsubscribe{ID: 1, Filters: []string{churnGroups[group].Filter}}, packet.UNSUBACK)
	default:
		m.request(&packet.Pingreq{}, packet.PINGRESP)
	}
}

func (m *churnMember) connect(clean bool) {
	c, err := net.Dial("tcp", m.addr)
	if err != nil {
		m.t.Errorf("dial: %v", err)
		return
	}
	m.t.Cleanup(func() { c.Close() })
	if old := m.peer; old != nil {
		defer old.c.Close()
	}
	m.peer = &peer{t: m.t, c: c, v: packet.V5}
	m.ignores = false
	hello := packet.Connect{Version: packet.V5, ClientID: m.id, CleanStart: clean, ReceiveMax: uint16(4 << m.rand.IntN(5))}
	if m.durable {
		hello.SessionExpiry = 3600
	}
	m.request(&hello, packet.CONNACK)
}

func (m *churnMember) hangUp() {
	if m.peer != nil {
		m.peer.c.Close()
		m.peer = nil
	}
}

func (m *churnMember) subscribe(group int) bool {
	return m.request(&packet.Subscribe{ID: 1, SubID: uint32(group + 1), Filters: churnGroups[group : group+1]}, packet.SUBACK)
}

// write ignores errors, because the next read reports them.
func (m *churnMember) write(p packet.Packet) { _, _ = m.peer.c.Write(p.Append(nil, packet.V5)) }

// request sends a packet, and handles messages until the answer comes.
func (m *churnMember) request(p packet.Packet, answer packet.Type) bool {
	for m.write(p); ; {
		got, err := m.peer.read()
		switch {
		case err != nil:
			m.t.Errorf("%s got %v, want %v", m.id, err, answer)
			return false
		case got.Type() == answer:
			return true
		}
		m.handle(got)
	}
}

func (m *churnMember) handle(got packet.Packet) {
	switch p, isMessage := got.(*packet.Publish); {
	case isMessage && p.QoS() == 2:
		m.received(m.id, p)
		if !m.ignores {
			m.write(&packet.Ack{Kind: packet.PUBREC, ID: p.ID})
		}
	case m.ignores:
	case isMessage:
		m.received(m.id, p)
		m.write(&packet.Ack{Kind: packet.PUBACK, ID: p.ID})
	case got.Type() == packet.PUBREL:
		m.write(&packet.Ack{Kind: packet.PUBCOMP, ID: got.(*packet.Ack).ID})
	default:
		m.t.Errorf("%s got %v, want a PUBLISH or PUBREL", m.id, got)
	}
}

// TestAHolderThatReturnsKeepsItsMessages checks that a search which began while a member was absent ends, and leaves
// its queue alone.
func TestAHolderThatReturnsKeepsItsMessages(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1})
	r.leaveSession("a", "$share/g/x")
	p := r.client("p")
	for range 600 {
		p.publishAcked(message("x", "m", 1, 1))
	}
	s := r.registry.lookup("a")
	w := r.borrow()
	defer r.giveBack(w)
	x := &handover{from: s, room: map[*route.Group[*session]]groupRoom{}}
	x.step(w)
	tail := s.store.Tail()
	a, _ := r.connect(packet.Connect{ClientID: "a", SessionExpiry: 100, ReceiveMax: 1})
	expect[*packet.Publish](a)
	x.step(w)
	if !x.finished || s.store.Tail() != tail {
		t.Errorf("finished: %v, %d messages were queued again", x.finished, s.store.Tail()-tail)
	}
}
