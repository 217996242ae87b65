package broker

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
	"github.com/myelin-mqtt/myelin/topic"
)

// ledger has what all clients know, and therefore what the broker has promised. The power is cut while its lock is
// held: what a client received before was promised, and nothing is received after that.
type ledger struct {
	mu      sync.Mutex // guards everything here and in the clients
	news    *sync.Cond // signalled after each change
	clock   int        // counts events
	life    int        // number of the broker's current life
	cut     bool       // the power is cut
	faulty  bool       // the disk has failed in this life
	last    bool       // in the last life everything is acknowledged immediately
	seed    uint64
	clients []*client
	msgs    map[string]*msg
	kept    map[string][]*msg // retained and clearing messages by topic, in the order of sending
	events  []traceLine
	faults  []string
	readers sync.WaitGroup
}

// msg is a message as its publisher knows it.
type msg struct {
	name, from, topic string
	qos               packet.QoS
	retain            bool
	size              int
	lo, hi            int // its position among the publisher's messages with this topic: when it was first and last sent
	sent, acked       int // clocks; 0: not yet
	until             int // clock from which it can no longer take effect; 0: it still can
	cands             []candidateSession
	will              *will
}

// candidateSession is a session that must get a message when it is acknowledged, unless its subscription
// changes before.
type candidateSession struct {
	c   *client
	sub *sub
	gen [2]int
}

// will is what is known about a will.
type will struct {
	delay  uint32
	expiry uint32 // of the session that it was stored with
	stored bool   // the CONNACK has arrived
	away   bool   // a DISCONNECT that discards it was sent
	maybe  bool   // another connection may have discarded it
	ended  bool   // its session may have ended, which publishes it
	never  bool   // it must not be published
}

func (w *will) must() bool { return w.stored && !w.away && !w.maybe && !w.never }

// traceLine is one event of the trace.
type traceLine struct {
	clock, life int
	who         string
	what        any
}

func newLedger(seed uint64) *ledger {
	l := &ledger{seed: seed, msgs: map[string]*msg{}, kept: map[string][]*msg{}}
	l.news = sync.NewCond(&l.mu)
	return l
}

// note adds an event to the trace, and returns its clock. The caller holds mu.
func (l *ledger) note(who string, what ...any) int {
	l.clock++
	var x any = what
	if len(what) == 1 {
		x = what[0]
	}
	l.events = append(l.events, traceLine{l.clock, l.life, who, x})
	l.news.Broadcast()
	return l.clock
}

// fault records a broken promise. The caller holds mu.
func (l *ledger) fault(format string, args ...any) {
	s := fmt.Sprintf(format, args...)
	l.faults = append(l.faults, s)
	l.note("FAULT", s)
}

// crash ends a life. f copies the disk at this moment.
func (l *ledger) crash(what string, f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cut {
		return
	}
	f()
	l.note("CRASH", what)
	l.cut = true
	flying := map[*msg]bool{}
	for _, c := range l.clients {
		for _, f := range c.out {
			flying[f.m] = true
		}
		c.link = nil
	}
	for _, all := range l.kept {
		for _, m := range all {
			if m.until == 0 && !flying[m] {
				m.until = l.clock
			}
		}
	}
}

// wait waits until f returns true. It returns false if the life has ended. Waiting too long is a fault.
func (l *ledger) wait(what string, f func() bool) bool {
	late := false
	stop := time.AfterFunc(wait.Patience, func() {
		l.mu.Lock()
		late = true
		l.news.Broadcast()
		l.mu.Unlock()
	})
	defer stop.Stop()
	for !f() {
		switch {
		case l.cut:
			return false
		case late:
			l.fault("%s: never", what)
			return false
		}
		l.news.Wait()
	}
	return !l.cut
}

// acked records that the broker has acknowledged a message. The caller holds mu.
func (l *ledger) acked(m *msg) {
	if m.acked != 0 {
		return
	}
	m.acked = l.clock
	m.until = l.clock
	l.owe(m)
}

// owe records that sessions have to get a message.
func (l *ledger) owe(m *msg) {
	for _, x := range m.cands {
		if x.gen == x.c.gens(x.sub) && !x.c.done[m.name] {
			x.c.owed[m.name] = m
		}
	}
}

// candidates returns the sessions that have to get a message that is sent now.
func (l *ledger) candidates(name string, q packet.QoS) (all []candidateSession) {
	if q == 0 {
		return nil
	}
	for _, c := range l.clients {
		if !c.lives() {
			continue
		}
		for _, f := range slices.Sorted(maps.Keys(c.subs)) {
			if s := c.subs[f]; s.certain() && topic.Match(f, name) {
				all = append(all, candidateSession{c, s, c.gens(s)})
				break
			}
		}
	}
	return all
}

// publish records a message that is sent now.
func (l *ledger) publish(from, name string, q packet.QoS, retain, empty bool) *msg {
	m := &msg{name: fmt.Sprintf("%s.%d", from, len(l.msgs)), from: from, topic: name, qos: q, retain: retain}
	l.msgs[m.name] = m
	m.sent = l.note(m.name, "is published to", name)
	if empty {
		m.name = ""
	} else {
		m.cands = l.candidates(name, q)
	}
	if retain {
		l.kept[name] = append(l.kept[name], m)
	}
	return m
}

// retainable returns the messages that may be retained for a topic, with "" for none. Messages that were certainly
// replaced are not included.
func (l *ledger) retainable(name string) map[string]bool {
	var replaced int // what took effect before this clock was replaced
	for _, m := range l.kept[name] {
		if m.acked != 0 {
			replaced = max(replaced, m.sent)
		}
	}
	ok := map[string]bool{}
	if replaced == 0 {
		ok[""] = true
	}
	for _, m := range l.kept[name] {
		if m.until == 0 || m.until >= replaced {
			ok[m.name] = true
		}
	}
	return ok
}

// retained reports whether this message is certainly the retained one.
func (l *ledger) retained(m *msg) bool {
	ok := l.retainable(m.topic)
	return len(ok) == 1 && ok[m.name]
}

// settleWills decides about the wills when all delays have passed.
func (l *ledger) settleWills() {
	for _, m := range l.msgs {
		if m.will != nil && m.will.must() {
			l.owe(m)
		}
	}
}

// missing reports everything that should have arrived or been completed.
func (l *ledger) missing() {
	for _, c := range l.clients {
		for _, name := range slices.Sorted(maps.Keys(c.owed)) {
			m := c.owed[name]
			l.fault("%s does not get %s (%s, QoS %d, published at %d, acknowledged at %d)", c.id, name, m.topic, m.qos, m.sent, m.acked)
		}
		for _, b := range c.brings {
			if l.retained(b.m) && b.gen == c.gens(b.sub) && c.got["retained "+b.m.name] == 0 {
				l.fault("%s does not get the retained %s", c.id, b.m.name)
			}
		}
		for id, name := range c.inbound {
			l.fault("%s: the handshake of %s, identifier %d, does not go on", c.id, name, id)
		}
		for _, f := range c.out {
			l.fault("%s: %s, identifier %d, is not acknowledged", c.id, f.m.name, f.id)
		}
	}
}

// trace returns the last events, and all events about messages in the faults.
func (l *ledger) trace(n int) string {
	var b strings.Builder
	skip := len(l.events) - n
	for i, e := range l.events {
		text := describeEvent(e.what)
		named := e.who == "CRASH" || e.who == "BROKER" || e.who == "DISK" || e.who == "FAULT" ||
			slices.ContainsFunc(l.faults, func(f string) bool {
				return mentions(f, text) || (strings.HasPrefix(f, e.who) && strings.Contains(text, "onn")) // its connections
			})
		if i >= skip || named {
			fmt.Fprintf(&b, "%6d.%d %-7s %s\n", e.clock, e.life, e.who, text)
		}
	}
	return b.String()
}

// mentions reports whether an event is about a message in a fault.
func mentions(fault, line string) bool {
	for _, w := range strings.Fields(fault) {
		if strings.Contains(w, ".") && strings.Contains(line, strings.Trim(w, ",()")) {
			return true
		}
	}
	return false
}

func describeEvent(x any) string {
	switch x := x.(type) {
	case []any:
		var out []string
		for _, y := range x {
			out = append(out, describeEvent(y))
		}
		return strings.Join(out, " ")
	case *packet.Publish:
		name, _, _ := strings.Cut(string(x.Payload()), "|")
		return fmt.Sprintf("%v %q", x, name)
	}
	return fmt.Sprint(x)
}

// traceLines is how much of the trace a failure prints. MYELIN_CRASH_TRACE changes it.
func traceLines() int {
	if n, err := strconv.Atoi(os.Getenv("MYELIN_CRASH_TRACE")); err == nil {
		return n
	}
	return 80
}
