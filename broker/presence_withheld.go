package broker

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/transport"
	"github.com/myelin-mqtt/myelin/packet"
)

// No subscriber may get an "online" message before it is committed. If a crash lost the message, no "offline" would
// ever follow. The store enforces this rule for its own queues. For the other subscribers of a single broker, the
// message waits here together with later messages about the same client. A cluster delivers only committed messages
// anyway.
//
// If only the history subscribes, the store postpones the commit. A later subscriber requests the commit, and waits for
// it before it reads the retained presence messages.

// withheldPresence has the presence messages that wait for a commit. mu may be taken under the lock of a session.
type withheldPresence struct {
	mu     sync.Mutex
	topics map[string]*withheldTopic
}

// withheldTopic holds the presence messages about one client that wait for a commit. withheldPresence.mu guards it.
type withheldTopic struct {
	name      string
	released  *packet.Publish // the last message that subscribers may see; may be nil
	messages  []*withheldMessage
	releasing bool // a goroutine delivers them
}

type withheldMessage struct {
	publication
	b     *Broker
	topic *withheldTopic
	steps int // counts down from 2: once when distribute returns, and once when the store is done

	postponed bool // an "online" that had no subscriber in its epoch, and may not be committed
}

// withholdPresence passes a presence message to the store, and delays its delivery until all "online" messages up to it
// are committed. No other goroutine may publish to the topic meanwhile.
func (w *worker) withholdPresence(m publication) {
	x := &withheldMessage{publication: m, b: w.b, steps: 2}
	x.completer = ignoreResult{}
	online := store.SaysOnline(m.msg)
	if online {
		x.completer = x
	}
	w.b.withheld.add(x)
	result, _ := w.distribute(&x.publication) // it delivers what the store cannot take
	x.to = &recipients{picked: slices.Clone(x.to.picked)}
	x.postponed = online && m.inbound.Unawaited && result != pending
	if online && result == pending {
		w.advanceWithheld(x, 1)
	} else {
		w.advanceWithheld(x, 2)
	}
}

// Done implements store.Completer. It releases the message even if the store has failed.
func (x *withheldMessage) Done(uint64, error) {
	w := x.b.borrow()
	defer x.b.giveBack(w)
	w.advanceWithheld(x, 1)
}

// advanceWithheld subtracts completed steps from x.steps. It then delivers, in order, the messages of the topic that
// have no steps left.
func (w *worker) advanceWithheld(x *withheldMessage, steps int) {
	all := &w.b.withheld
	t := x.topic
	all.mu.Lock()
	defer all.mu.Unlock()
	x.steps -= steps
	if t.releasing {
		return
	}
	t.releasing = true
	for len(t.messages) > 0 && t.messages[0].steps == 0 {
		next := t.messages[0]
		if next.postponed && next.epoch != w.b.table.Epoch() { // it may have a subscriber now
			all.awaitCommit(next)
			continue
		}
		t.messages[0] = nil
		t.messages = t.messages[1:]
		t.released = next.msg
		if next.postponed {
			continue
		}
		all.mu.Unlock()
		w.deliverWithheld(next)
		all.mu.Lock()
	}
	t.releasing = false
	if len(t.messages) == 0 {
		delete(all.topics, t.name)
	}
	if len(all.topics) == 0 {
		all.topics = nil // a map does not shrink
	}
}

// awaitCommit lets a postponed message wait for its commit after all. The caller holds p.mu, which awaitCommit releases
// meanwhile.
func (p *withheldPresence) awaitCommit(x *withheldMessage) {
	x.postponed = false
	x.steps = 1
	p.mu.Unlock()
	done := x.b.commitPresence(x)
	p.mu.Lock()
	if done {
		x.steps = 0
	}
}

// commitPresence commits the "online" messages that the store has postponed. If done is false, the store calls c
// after the commit.
func (b *Broker) commitPresence(c store.Completer) (done bool) {
	k := b.optional.committer
	return k == nil || k.CommitPresence(c)
}

// presenceCommit is a call of commitPresence that wakes a connection.
type presenceCommit struct {
	io   *transport.Conn
	done atomic.Bool
}

// Done implements store.Completer.
func (x *presenceCommit) Done(uint64, error) {
	x.done.Store(true)
	x.io.Wake()
}

// presenceCommitted reports whether the presence messages from before a subscription are committed, if the subscription
// matches any. If not, the connection will be woken when they are.
func (c *conn) presenceCommitted(j *retainedJob) bool {
	if j.done || !store.MatchesPresence(j.filter) {
		return true
	}
	if j.presence == nil || j.presence.io != c.io { // a job can outlive its connection
		j.presence = &presenceCommit{io: c.io}
		if c.b.commitPresence(j.presence) {
			j.presence.done.Store(true)
		}
	}
	return j.presence.done.Load()
}

// deliverWithheld delivers a released presence message to the subscribers that do not get it from the store. That
// includes clients that subscribed while the message was withheld.
func (w *worker) deliverWithheld(x *withheldMessage) {
	m := &x.publication
	m.entry = w.find(m.msg.Topic())
	w.prepare(&m.outgoing, 0)
	for i := range m.entry.Subs {
		w.deliverToSubscriber(&m.entry.Subs[i], m)
	}
	w.deliverToMembers(m)
}

// add appends x to the withheld messages of its topic. It must be called before the store gets the message.
func (p *withheldPresence) add(x *withheldMessage) {
	name := string(x.msg.Topic())
	before := x.b.store.RetainedMessage(name)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.topics == nil {
		p.topics = map[string]*withheldTopic{}
	}
	if p.topics[name] == nil {
		p.topics[name] = &withheldTopic{name: name, released: before}
	}
	x.topic = p.topics[name]
	x.topic.messages = append(x.topic.messages, x)
}

// visible returns the version of the retained message m that a new subscriber may see. That is normally m itself. If
// the topic has withheld messages, it is the last released message. Both m and the result may be nil.
func (p *withheldPresence) visible(m *packet.Publish) (_ *packet.Publish, withheld bool) {
	if m == nil || !store.IsPresence(m.Topic()) {
		return m, false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if t := p.topics[string(m.Topic())]; t != nil {
		return t.released, true
	}
	return m, false
}
