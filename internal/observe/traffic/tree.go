package traffic

import (
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
)

// tree has a node for each topic level. Each node counts the messages of all topics below it, including topics that
// have no node of their own.
type tree struct {
	root     *node
	nodes    []*node // without root, in any order
	bytes    int     // of their names and values
	maxBytes int
}

type node struct {
	name    string // the topic up to this level
	parent  *node
	kids    map[string]*node // by the name of their level
	index   int              // in tree.nodes
	watched time.Time        // when Topics last listed its children
	total   float64          // messages at and below this level
	window
	others *window // of the topics below it that have no node; nil: there are none
	last   *Value  // of this topic itself; nil: none was seen
}

// Value is the last message of a topic.
type Value struct {
	Client  string
	QoS     uint8
	Retain  bool
	Payload []byte // may be cut
	Size    int    // of the whole payload
	At      time.Time
}

// Topic describes a level of the topic tree. It may be a topic itself, a prefix of other topics, or both.
type Topic struct {
	Name     string // the topic up to this level
	Messages float64
	Rates
	Last *Value // nil: no message of the topic itself was seen
}

// watchedFor is how long a level is protected from eviction after Topics has listed it.
const watchedFor = 30 * time.Second

// addTopic counts a message at each level of its topic, and remembers it as the last one.
func (c *Collector) addTopic(now time.Time, e *Event, n counts) {
	at := c.root
	for end, depth := 0, 0; ; depth++ {
		at.total += n.messages
		at.window.add(now, n)
		if end > len(e.Topic) {
			break
		}
		if depth == maxDepth {
			at.countOther(now, n)
			return
		}
		begin := end
		level, _, _ := strings.Cut(e.Topic[begin:], "/")
		end += len(level)
		next := at.kids[level]
		if next == nil {
			if next = c.grow(now, at, e.Topic, begin, end); next == nil {
				at.countOther(now, n)
				return
			}
		}
		at = next
		end++ // behind the separator
	}
	value := &Value{Client: e.Client, QoS: e.QoS, Retain: e.Retain, Payload: cut(e.Payload), Size: e.Size, At: now}
	c.bytes += len(value.Payload)
	if at.last != nil {
		c.bytes -= len(at.last.Payload)
	}
	at.last = value
}

func (n *node) countOther(now time.Time, x counts) {
	if n.others == nil {
		n.others = new(window)
	}
	n.others.add(now, x)
}

// cut truncates a payload to at most MaxValue bytes, without splitting a UTF-8 character.
func cut(b []byte) []byte {
	if len(b) <= MaxValue {
		return b
	}
	return []byte(phrase.Cut(string(b[:MaxValue+1]), MaxValue))
}

// grow adds the level topic[begin:end] below a node, or returns nil if there is no room.
func (c *Collector) grow(now time.Time, below *node, topic string, begin, end int) *node {
	for len(c.nodes) >= maxNodes || c.bytes+end > c.maxBytes {
		if !c.makeRoom(now, now.Sub(below.watched) < watchedFor) {
			return nil
		}
	}
	n := &node{name: strings.Clone(topic[:end]), parent: below, index: len(c.nodes)}
	c.nodes = append(c.nodes, n)
	c.bytes += end
	if below.kids == nil {
		below.kids = map[string]*node{}
	}
	below.kids[n.name[begin:]] = n
	return n
}

// makeRoom tries to evict an idle leaf that Topics has not listed recently, and reports whether it did. If urgent is
// set, it may also evict a leaf that still gets messages.
func (c *Collector) makeRoom(now time.Time, urgent bool) bool {
	var found *node
	for range 16 {
		n := c.nodes[c.random()%uint64(len(c.nodes))]
		// A level with thousands of children is too long to be read, so they may be removed.
		besideWatched := now.Sub(n.parent.watched) < watchedFor && len(n.parent.kids) < maxNodes/10
		if len(n.kids) > 0 || now.Sub(n.watched) < watchedFor || besideWatched {
			continue
		}
		if n.window.idle(now) {
			found = n
			break
		}
		if urgent {
			found = n
		}
	}
	if found == nil {
		return false
	}
	c.remove(found)
	return true
}

func (c *Collector) remove(n *node) {
	delete(n.parent.kids, n.name[len(n.name)-levelLength(n.name):])
	c.bytes -= len(n.name)
	if n.last != nil {
		c.bytes -= len(n.last.Payload)
	}
	last := c.nodes[len(c.nodes)-1]
	c.nodes[n.index] = last
	last.index = n.index
	c.nodes[len(c.nodes)-1] = nil
	c.nodes = c.nodes[:len(c.nodes)-1]
}

// levelLength is the length of the last level of a topic.
func levelLength(topic string) int { return len(topic) - 1 - strings.LastIndexByte(topic, '/') }

// find returns the node of a topic, or nil.
func (t *tree) find(topic string) *node {
	at := t.root
	for level := range strings.SplitSeq(topic, "/") {
		if at = at.kids[level]; at == nil {
			return nil
		}
	}
	return at
}

// Topics lists the children of one level of the topic tree, in any order. The parameter below names that level: it is a
// topic prefix that ends with "/", or "" for the root. The second result is the combined rate of the children for which
// the tree had no room.
//
// For the next half minute, the topics under the prefix have priority when the tree is full.
func (c *Collector) Topics(now time.Time, below string) (all []Topic, others Rates) {
	at := c.root
	begin := 0
	for i := range len(below) {
		if below[i] != '/' {
			continue
		}
		next := at.kids[below[begin:i]]
		if next == nil {
			at.watched = now
			if next = c.grow(now, at, below, begin, i); next == nil {
				return nil, others
			}
		}
		at = next
		begin = i + 1
	}
	at.watched = now
	for _, n := range at.kids {
		if n.total > 0 { // otherwise it was only asked for
			all = append(all, c.topic(now, n))
		}
	}
	if at.others != nil {
		others = c.perSecond(now, at.others.recent(now))
	}
	return all, others
}

func (c *Collector) topic(now time.Time, n *node) Topic {
	return Topic{Name: n.name, Messages: n.total, Rates: c.perSecond(now, n.recent(now)), Last: n.last}
}

// Each calls f with the name and the last message of each topic at or below the given level. It skips topics
// that have had no message.
func (c *Collector) Each(level string, f func(name string, last *Value)) {
	var visit func(n *node)
	visit = func(n *node) { // at most maxDepth levels
		if n.last != nil {
			f(n.name, n.last)
		}
		for _, kid := range n.kids {
			visit(kid)
		}
	}
	if n := c.find(level); n != nil {
		visit(n)
	}
}

// All returns the topics that have had messages and satisfy match, in any order.
func (c *Collector) All(now time.Time, match func(name string) bool) (all []Topic) {
	for _, n := range c.nodes {
		if n.last != nil && match(n.name) {
			all = append(all, c.topic(now, n))
		}
	}
	return all
}
