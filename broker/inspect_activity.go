package broker

import (
	"cmp"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/route"
	"github.com/myelin-mqtt/myelin/packet"
)

// Activity is something that a client has done recently. The kind says which fields it has. Texts have at most 256
// bytes.
type Activity struct {
	Kind     ActivityKind
	At       time.Time
	ClientID string // empty: the broker or the program
	Username string
	Topic    string
	Address  string // empty for a Unix socket
	Code     packet.Reason
	Text     string
	// Expiry is the session's expiry interval, and WillDelay the will's delay, both in seconds.
	Expiry, WillDelay uint32
	Messages          int // that the client has published on the connection
	KeepAlive         uint16
	QoS               packet.QoS
	// Resumed means that the client has continued a session, and Replaced that it has discarded one with subscriptions;
	// a node of a cluster does not know that.
	CleanStart, Resumed, Replaced bool
	Retain, Empty                 bool
	Filtered                      bool // the access rules then denied single messages; for all kinds
}

// ActivityKind is what a client has done.
type ActivityKind uint8

// The kinds of activities, and their fields. Nodes exchange their numbers, so new kinds come last.
const (
	// ClientConnected has Username, Address, CleanStart, Resumed, Replaced, Expiry and KeepAlive. Topic and WillDelay
	// are those of the will.
	ClientConnected ActivityKind = iota
	// ClientDisconnected has Address, Code, Text, Expiry and Messages. Code is Success after a normal DISCONNECT.
	ClientDisconnected
	// ClientSubscribed has the filter of a new subscription in Topic, and QoS.
	ClientSubscribed
	// ClientResubscribed is the same for a filter that the session had already.
	ClientResubscribed
	// ClientUnsubscribed has the filter in Topic. Code is NotAuthorized if the access rules have suspended it.
	ClientUnsubscribed
	// MessageInvalid is a PUBLISH for which the broker ends the connection. It has Topic, which may be invalid.
	MessageInvalid
	// MessagePublished is a message or a will that has passed all checks. It has Topic, QoS, Retain and Empty.
	MessagePublished
	activityKinds
)

// ActivityReport is what the broker remembers.
type ActivityReport struct {
	Activities []Activity // the oldest first
	// Each client that has connected since ClientsSince is remembered, and each topic that had a message since
	// TopicsSince.
	ClientsSince, TopicsSince time.Time
	RulesChanged              time.Time // the last call of Reauthorize, or the start
	// QueuesQoS0 means that messages with QoS 0 wait for absent clients.
	QueuesQoS0 bool
}

// RememberedMessages is how many messages of one topic RecentActivity has.
const RememberedMessages = 8

const (
	// maxActive is how many clients are remembered, and how many topics.
	maxActive           = 2048
	activitiesPerClient = 24
	// A worker remembers its first exactNotes messages of each second, then one of each topic, and at most maxNotes.
	// Any other message costs a comparison.
	exactNotes = 128
	maxNotes   = 1024
)

// activities remembers what clients have done, to explain later why a message did not arrive. One client or topic
// cannot push out the activities of others.
type activities struct {
	mu              sync.Mutex // may be locked while any other lock is held
	clients, topics activityTable
	last            int64 // the time of the latest activity; no two have the same
	rulesChanged    atomic.Int64
}

type activityTable struct {
	recentByKey[string, []activity]
	forgotten int64 // activities up to this time may be missing
}

// activity is an Activity in less memory.
type activity struct {
	at                            int64
	text                          string // the publisher of a message; else Topic or Text
	user                          string
	peer                          netip.AddrPort
	expiry                        uint32
	number                        uint32 // WillDelay or Messages
	keepAlive                     uint16
	kind                          ActivityKind
	code                          packet.Reason
	qos                           packet.QoS
	cleanStart, resumed, replaced bool
	retain, empty, filtered       bool
}

// addActivity appends x to the list of a key in a table, which is nil if the key is new. The caller holds mu.
func (b *Broker) addActivity(to *activityTable, list *[]activity, key func() string, x activity, most int) {
	if list == nil {
		list = to.insert(key(), int(b.options().budget().Share(maxActive)))
		if n := len(*list); n > 0 {
			to.forgotten = max(to.forgotten, (*list)[n-1].at)
		}
		*list = slices.Delete(*list, 0, len(*list))
	}
	if len(*list) == most {
		i := oldestOfCommonKind(*list)
		*list = slices.Delete(*list, i, i+1)
	}
	a := &b.activities
	a.last = max(a.last+1, b.now())
	x.at, x.text = a.last, truncateText(x.text)
	*list = append(*list, x)
}

// oldestOfCommonKind chooses the activity to forget, so that many connections do not hide one subscription.
func oldestOfCommonKind(all []activity) int {
	var counts [activityKinds]int
	for i := range all {
		counts[all[i].kind]++
	}
	most := slices.Max(counts[:])
	return slices.IndexFunc(all, func(x activity) bool { return counts[x.kind] == most })
}

// remember adds an activity of the client.
func (c *conn) remember(s *session, x activity) {
	a, id := &c.b.activities, truncateText(s.ClientID())
	x.filtered = c.b.filters()
	a.mu.Lock()
	defer a.mu.Unlock()
	c.b.addActivity(&a.clients, a.clients.find(id), func() string { return id }, x, activitiesPerClient)
}

// noteMessage may remember a message, see maxNotes. from may be nil. It is small enough to be inlined.
func (t *worker) noteMessage(from *session, p *packet.Publish, e *route.Entry[*session]) {
	if e.Mark != t.now && t.notes < maxNotes {
		t.rememberMessage(from, p, e)
	}
}

func (t *worker) rememberMessage(from *session, p *packet.Publish, e *route.Entry[*session]) {
	if t.notes++; t.notes >= exactNotes {
		e.Mark = t.now
	}
	x := activity{kind: MessagePublished, qos: p.QoS(), retain: p.Retain(), empty: len(p.Payload()) == 0, filtered: t.b.filters()}
	if from != nil {
		x.text = from.ClientID()
	}
	name := p.Topic()
	if len(name) > RememberedBytes {
		name = []byte(truncateText(string(name[:RememberedBytes+1])))
	}
	a := &t.b.activities
	a.mu.Lock()
	defer a.mu.Unlock()
	var list *[]activity
	if i, ok := a.topics.index[string(name)]; ok { // find would need a copy of the name
		list = &a.topics.ring[i].value
	}
	t.b.addActivity(&a.topics, list, func() string { return string(name) }, x, RememberedMessages)
	if t.notes == maxNotes {
		a.topics.forgotten = max(a.topics.forgotten, int64(t.now+1)*1e9)
	}
}

// RecentActivity returns what clients have done. The broker remembers 24 activities for each of 2048 clients, and 8
// messages for each of 2048 topics; with little memory, fewer clients and topics. A busy broker remembers only one
// message of a topic in each second. A node of a cluster knows what its own clients have done.
func (b *Broker) RecentActivity() ActivityReport {
	a := &b.activities
	var all []keyed[string, activity]
	a.mu.Lock()
	for _, table := range []*activityTable{&a.clients, &a.topics} {
		for _, list := range table.ring {
			for _, x := range list.value {
				all = append(all, keyed[string, activity]{list.key, x})
			}
		}
	}
	clients, topics := a.clients.forgotten, a.topics.forgotten
	a.mu.Unlock()
	now := b.now()
	wallNow := b.wall(now) // read once, which keeps the order
	wall := func(at int64) time.Time { return wallNow.Add(time.Duration(at - now)) }
	r := ActivityReport{ClientsSince: wall(max(b.started, clients)), TopicsSince: wall(min(now, max(b.started, topics)))}
	r.RulesChanged, r.QueuesQoS0 = wall(max(b.started, a.rulesChanged.Load())), b.storeRules().QueueQoS0
	slices.SortFunc(all, func(x, y keyed[string, activity]) int { return cmp.Compare(x.value.at, y.value.at) })
	r.Activities = make([]Activity, len(all))
	for i := range all {
		r.Activities[i] = all[i].value.describe(all[i].key, wall(all[i].value.at))
	}
	return r
}

// describe returns the Activity of the client or the topic key.
func (x *activity) describe(key string, at time.Time) Activity {
	r := Activity{
		Kind: x.kind, At: at, ClientID: key, Username: x.user, Topic: x.text, Code: x.code, Expiry: x.expiry, QoS: x.qos,
		CleanStart: x.cleanStart, Resumed: x.resumed, Replaced: x.replaced, Retain: x.retain, Empty: x.empty, Filtered: x.filtered,
	}
	if x.peer.IsValid() {
		r.Address = x.peer.String()
	}
	switch x.kind {
	case ClientConnected:
		r.WillDelay, r.KeepAlive = x.number, x.keepAlive
	case ClientDisconnected:
		r.Topic, r.Text, r.Messages = "", x.text, int(x.number)
	case MessagePublished:
		r.ClientID, r.Topic = x.text, key
	}
	return r
}
