//go:build unix

package stories

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"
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

	mu     sync.Mutex // guards the fields below
	events []event
	lineAt time.Time // when the current line began
	watch  func(e event, sinceLine time.Duration)
}

// play returns the first failure of a story, or nil.
func play(t *testing.T, on shape, s story) *failure {
	if s.isScarce() {
		return playScarce(t, on, s)
	}
	return playAndWatch(t, on, s, func(event, time.Duration) {})
}

// playAndWatch is play, and calls watch for each event.
func playAndWatch(t *testing.T, on shape, s story, watch func(e event, sinceLine time.Duration)) (f *failure) {
	synctest.Test(t, func(*testing.T) {
		p := newPlayer(on, s)
		p.watch = watch
		p.open(newMemoryVolume)
		p.tell(s...)
		p.finish()
		f = p.end()
	})
	return f
}

// newPlayer must be called in a bubble.
func newPlayer(on shape, s story) *player {
	time.Sleep(time.Until(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC))) // the broker distrusts a clock before 2026
	p := &player{clients: map[string]*client{}, old: map[string]bool{}, buffer: make([]byte, 8<<10)}
	p.shape = on
	p.settings = s.settings()
	p.dropped = p.record
	p.watch = func(event, time.Duration) {}
	p.rules = &rules{filter: p.settings.has("filter"), denied: map[rule]bool{}}
	p.service.rules = p.rules
	p.model = newModel(on, p.settings, p.rules)
	p.quotas = quotas{}
	p.model.quotas = p.quotas
	for _, line := range s {
		if id, parts := parse(line); parts[0].has("v3") {
			p.old[id] = true
		}
	}
	return p
}

// end stops the clients and the nodes, and returns the first failure.
func (p *player) end() *failure {
	for _, l := range p.links {
		l.close()
	}
	p.close()
	return p.model.failure
}

func (p *player) tell(lines ...string) {
	for _, line := range lines {
		if p.model.failure != nil {
			return
		}
		if c, parts := p.begin(line); c == nil {
			p.operate(parts[0])
		} else {
			p.actWithinQuotas(c, parts)
		}
	}
}

// begin makes a line the current one. It returns the client of the line, or nil, and the parts of the line.
func (p *player) begin(line string) (*client, []words) {
	p.model.line = line
	p.mu.Lock()
	p.lineAt = time.Now()
	p.mu.Unlock()
	if *transcript {
		tell("%s", line)
	}
	id, parts := parse(line)
	if id != "" && p.clients[id] == nil {
		p.clients[id] = &client{id: id, last: words{"connect"}}
	}
	return p.clients[id], parts
}

// finish lets all clients collect what waits for them, and a new one the retained messages.
func (p *player) finish() {
	if p.full.Load() {
		p.tell("disk free")
	}
	for _, id := range slices.Sorted(maps.Keys(p.clients)) {
		if p.clients[id].stalls {
			p.tell(id + " read")
		}
		if p.clients[id].holds {
			p.tell(id + " ack")
		}
		if s := p.model.session(id); s != nil && s.link == nil {
			p.tell(fmt.Sprint(id, " connect keep=3600 node=", p.clients[id].last.number("node")))
		}
	}
	p.tell("last sub # qos=1")
	if p.model.awaitsCounts() || p.model.awaitsOutcomes(p.listOutcomes()) {
		p.tell("wait 6") // the stores look for expired messages every five seconds
	}
	p.model.finish()
	p.model.finishOutcomes(p.listOutcomes())
	p.checkCounters()
}

func (p *player) checkCounters() {
	for _, n := range p.nodes {
		if missing := n.uncounted(); missing > 0 {
			p.model.fail("not counted", "the counters lack %d drops", missing)
		}
	}
}

func (p *player) record(e event) {
	e.at = time.Now()
	if p.scarce != nil {
		e.publish = nil
	}
	if *transcript && e.kind == dropped {
		tell("\tdropped for %q: %s %s, %v", e.client, e.name, e.topic, e.why)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.events = append(p.events, e)
	p.watch(e, e.at.Sub(p.lineAt))
}

func (p *player) recorded() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.events)
}

// step waits for the effects of what was just done, and calls explain to tell the model about it. It does not end near
// a deadline, where the model could not know whether that has passed.
func (p *player) step(explain func()) {
	p.settle()
	explain()
	for d := p.model.uncertainFor(); d > 0; d = p.model.uncertainFor() {
		p.pass(d)
	}
	p.model.account(p.takeEvents(), p.listOutcomes(), p.auditor.take())
}

func (p *player) takeEvents() []event {
	p.mu.Lock()
	defer p.mu.Unlock()
	events := p.events
	p.events = nil
	return events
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
	for end := time.Now().Add(time.Minute); time.Now().Before(end); {
		p.exchange()
		before := p.recorded()
		time.Sleep(pause)
		quiet := !p.exchange() && p.recorded() == before // a node also acknowledges what it drops
		if quiet && p.level() && !slices.ContainsFunc(p.links, func(l *link) bool { return len(l.requests) > 0 || l.owes() }) {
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
				again = l.work(p.record) || again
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
	if w[0] != "wait" && w[0] != "disk" {
		for _, id := range slices.Sorted(maps.Keys(p.clients)) {
			p.catchUp(p.clients[id])
		}
	}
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
	case "quota":
		p.setQuota(w)
	case "withdraw":
		p.withdraw(w)
	case "disk":
		if p.shape == onDisk {
			p.full.Store(w[1] == "full")
			p.pass(time.Second + time.Second/8) // the store looks after a second, which clock.Aligned rounds
			p.step(func() { p.model.diskFull = p.full.Load() })
		}
	case "restart", "kill":
		cut := p.restart(w)
		p.step(func() { p.model.restart(cut, w[0] == "kill") })
	}
}

// restart stops or kills nodes, and starts them again. It returns the connections that have ended.
func (p *player) restart(w words) (cut []*link) {
	one := p.shape == inCluster && w.number("node") > 0
	hit := func(i int) bool { return !one || i == w.number("node")-1 }
	for _, l := range p.links {
		if l.deaf = hit(l.node); l.deaf {
			cut = append(cut, l)
		}
	}
	files := map[int]volume{}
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
	return cut
}

// stop shuts a node down while its clients read the rest.
func (p *player) stop(n *node) {
	for n.stop(); !n.ended.Load(); {
		p.settle()
	}
}

func tell(format string, args ...any) {
	fmt.Printf(time.Now().UTC().Format("04:05.000 ")+format+"\n", args...)
}
