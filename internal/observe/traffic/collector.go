package traffic

import (
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// MaxValue is how much of a payload is kept, in bytes.
const MaxValue = 1 << 10

// Limits of a Collector.
const (
	maxNodes   = 10_000 // levels of topics
	maxDepth   = 32     // levels of a topic that have nodes
	maxFlows   = 8192   // pairs of a client and a topic, for each direction
	maxGroups  = 1024   // pairs of groups, for each direction
	maxLines   = 256    // numbers that are followed
	maxPoints  = 1024   // of a line
	maxFilters = 32     // of topics whose numbers are followed

	maxPublishers    = 10_000 // clients whose pauses are followed
	maxPublisherName = 256    // bytes
)

// Kind is what happened to a message.
type Kind uint8

// The kinds of events.
const (
	Published Kind = iota // by a client
	Sent                  // to a client
	Lost                  // on the way to a client
	Refused               // from a client
)

// Event is something that happened to a message.
type Event struct {
	Kind    Kind
	QoS     uint8
	Retain  bool
	Weight  int // how many messages the event stands for; 0: it only counts for Follow and Messages
	Client  string
	Topic   string
	Payload []byte          // may be cut
	Size    int             // of the whole payload
	Header  *packet.Message // see Message
}

// Collector collects events. Create it with New.
type Collector struct {
	since time.Time
	seed  uint64
	tree
	published, delivered flows
	publishers           map[string]*reports // by client
	lines
}

// MaxBytes is how many bytes of topic names and values a Collector keeps on a large machine.
const MaxBytes = 16 << 20

// New returns an empty Collector that keeps at most maxBytes of topic names and values, and at most half as many bytes
// of Sparkplug B birth messages.
func New(now time.Time, maxBytes int) *Collector {
	c := &Collector{since: now, seed: 1, publishers: map[string]*reports{}}
	c.tree = tree{root: &node{}, maxBytes: maxBytes}
	c.births.MaxBytes = maxBytes / 2
	c.published = newFlows()
	c.delivered = newFlows()
	return c
}

// Since returns when the collector was created.
func (c *Collector) Since() time.Time { return c.since }

// Add counts an event. It retains references to the event's Topic, Client, Payload and Header.
func (c *Collector) Add(now time.Time, e *Event) {
	if e.Kind == Published {
		c.lines.add(now, e)
	}
	if e.Weight == 0 {
		return
	}
	n := counts{messages: float64(e.Weight), bytes: float64(e.Weight) * float64(e.Size)}
	if e.Kind == Lost || e.Kind == Refused {
		n = counts{lost: float64(e.Weight)}
	}
	if e.Kind == Published {
		c.addTopic(now, e, n)
	}
	if e.Client == "" {
		return
	}
	if e.Kind == Published {
		c.addPublisher(now, e)
	}
	if e.Kind == Published || e.Kind == Refused {
		c.published.add(now, c.random(), e, n)
	} else {
		c.delivered.add(now, c.random(), e, n)
	}
}

// random returns the next number of a xorshift generator, which is good enough for choosing entries to evict.
func (c *Collector) random() uint64 {
	c.seed ^= c.seed << 13
	c.seed ^= c.seed >> 7
	c.seed ^= c.seed << 17
	return c.seed
}
