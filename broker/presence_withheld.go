package broker

import (
	"slices"
	"sync"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// No "offline" would follow an "online" that a crash has taken back, so no subscriber gets an "online" before its
// commit. The store holds it back in its queues. For all other subscribers of a single broker it waits here, with the
// later messages of its client. A cluster delivers only what is in its log.

// withheldPresence has the presence messages that wait for a commit. mu may be taken under the lock of a session.
type withheldPresence struct {
	mu     sync.Mutex
	topics map[string]*withheldTopic
}

// withheldTopic has those of one client.
type withheldTopic struct {
	name      string
	released  *packet.Publish // the message before them; may be nil
	messages  []*withheldMessage
	releasing bool // a goroutine delivers them
}

type withheldMessage struct {
	publication
	b       *Broker
	topic   *withheldTopic
	members []picked
	steps   int // how many are missing of these two: distribute has returned, and the store is done
}

// withholdPresence gives a message to the store, and delivers it when it is due. The caller is the only one who
// publishes on its topic.
func (w *worker) withholdPresence(m publication) {
	x := &withheldMessage{publication: m, b: w.b, steps: 2}
	x.completer = ignoreResult{}
	online := store.SaysOnline(m.msg)
	if online {
		x.completer = x
	}
	w.b.withheld.add(x)
	result, _ := w.distribute(&x.publication) // it delivers what the store cannot take
	x.members = slices.Clone(w.picked)
	if online && result == pending {
		w.advanceWithheld(x, 1)
	} else {
		w.advanceWithheld(x, 2)
	}
}

// Done implements store.Completer. A store that has failed still lets subscribers know who is online.
func (x *withheldMessage) Done(uint64, error) {
	w := x.b.borrow()
	defer x.b.giveBack(w)
	w.advanceWithheld(x, 1)
}

// advanceWithheld records steps of a message, and delivers those of its topic that are due, in their order.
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
		t.messages[0], t.messages = nil, t.messages[1:]
		t.released = next.msg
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

// deliverWithheld is the second half of distribute. It includes those who have subscribed meanwhile.
func (w *worker) deliverWithheld(x *withheldMessage) {
	m := &x.publication
	m.entry = w.find(m.msg.Topic())
	w.beginMessage(m.msg, 0)
	for i := range m.entry.Subs {
		w.deliverToSubscriber(&m.entry.Subs[i], m)
	}
	w.picked = append(w.picked[:0], x.members...)
	w.deliverToMembers(m)
}

// add is called before the store gets the message.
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

// visible returns the retained message that a new subscriber gets directly in place of m, which the caller has read
// from the store. That is m, unless its topic has withheld messages. Both messages may be nil.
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
