package recent

import (
	"cmp"
	"hash/crc32"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/event"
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
	Retain, Empty, Dup            bool
	PacketID                      uint16
	Checksum                      uint32 // of the payload; 0 if it is unknown
	Sampled                       bool   // later messages of this topic and second are not remembered
	Filtered                      bool   // the access rules then denied single messages; for all kinds
}

// ActivityKind is what a client has done.
type ActivityKind uint8

// The kinds of activities, which package broker documents. Nodes exchange their numbers, so new kinds come last.
const (
	ClientConnected ActivityKind = iota
	ClientDisconnected
	ClientSubscribed
	ClientResubscribed
	ClientUnsubscribed
	MessageInvalid
	MessagePublished
	activityKinds
)

// ActivityReport is what the broker remembers.
type ActivityReport struct {
	Activities []Activity // the oldest first
	// Each client that has connected since ClientsSince is remembered, and each topic that had a message since
	// TopicsSince.
	ClientsSince, TopicsSince time.Time
	RulesChanged              time.Time // the last change of the access rules, or the start
	// QueuesQoS0 means that messages with QoS 0 wait for absent clients.
	QueuesQoS0 bool
	// Unacknowledged are messages with QoS 1 that a subscriber had not acknowledged when its connection ended, the
	// latest first. They have At and ClientID of that connection, Topic and Checksum.
	Unacknowledged []Activity
}

const (
	// MessagesPerTopic is how many messages of one topic are remembered.
	MessagesPerTopic = 8
	// ActivitiesPerClient is how many other activities of one client are remembered.
	ActivitiesPerClient = 24
	// MaxActive is how many clients are remembered, and how many topics. A small budget lowers it.
	MaxActive = 2048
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
	keyedRing[string, []activity]
	forgotten int64 // activities up to this time may be missing
}

// activity is an Activity in less memory.
type activity struct {
	at                            int64
	text                          string // the publisher of a message; else Topic or Text
	user, address                 string
	expiry                        uint32
	number                        uint32 // WillDelay, Messages or Checksum
	keepAlive, packetID           uint16 // keepAlive is Event.Silence for ClientDisconnected
	kind                          ActivityKind
	code                          packet.Reason
	qos                           packet.QoS
	cleanStart, resumed, replaced bool
	retain, empty, filtered       bool
	dup, sampled                  bool
}

// unacknowledged is an entry of ActivityReport.Unacknowledged.
type unacknowledged struct {
	at            int64
	client, topic string
	checksum      uint32
}

// Activity returns what clients have done since the broker has started. It leaves QueuesQoS0 to the caller.
func (m *Memory) Activity(started int64) ActivityReport {
	a := &m.activities
	var all []keyed[string, activity]
	a.mu.Lock()
	for _, table := range []*activityTable{&a.clients, &a.topics} {
		for _, list := range table.all {
			for _, x := range list.value {
				all = append(all, keyed[string, activity]{list.key, x})
			}
		}
	}
	clients := a.clients.forgotten
	topics := a.topics.forgotten
	a.mu.Unlock()
	now := m.o.Now()
	wallNow := m.o.Wall(now) // read once, which keeps the order
	wall := func(at int64) time.Time { return wallNow.Add(time.Duration(at - now)) }
	r := ActivityReport{ClientsSince: wall(max(started, clients)), TopicsSince: wall(min(now, max(started, topics)))}
	r.RulesChanged = wall(max(started, a.rulesChanged.Load()))
	for _, x := range m.unacknowledged.latest(func(unacknowledged) bool { return true }) {
		r.Unacknowledged = append(r.Unacknowledged, Activity{
			Kind: MessagePublished, At: wall(x.at), ClientID: x.client, Topic: x.topic, Checksum: x.checksum,
		})
	}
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
	if x.address != "unix" {
		r.Address = x.address
	}
	switch x.kind {
	case ClientConnected:
		r.WillDelay = x.number
		r.KeepAlive = x.keepAlive
	case ClientDisconnected:
		r.Topic = ""
		r.Text = x.text
		r.Messages = int(x.number)
	case MessagePublished:
		r.ClientID = x.text
		r.Topic = key
		r.Dup = x.dup
		r.PacketID = x.packetID
		r.Checksum = x.number
		r.Sampled = x.sampled
	}
	return r
}

// addToClient remembers an activity of a client.
func (m *Memory) addToClient(clientID string, x activity) {
	a := &m.activities
	id := cut(clientID)
	x.filtered = m.o.Filters()
	a.mu.Lock()
	defer a.mu.Unlock()
	m.add(&a.clients, a.clients.find(id), func() string { return id }, x, ActivitiesPerClient)
}

// LastStart returns when a client last connected, or zero, and whether it asked for a clean start then.
func (m *Memory) LastStart(clientID string) (at time.Time, clean bool) {
	at, x := m.lastConnect(clientID)
	return at, x.cleanStart
}

// LastAdmission returns when a client last connected, or zero, and who it was then.
func (m *Memory) LastAdmission(clientID string) (time.Time, cause.Peer) {
	at, x := m.lastConnect(clientID)
	return at, cause.Peer{User: x.user, Address: x.address}
}

func (m *Memory) lastConnect(clientID string) (time.Time, activity) {
	a := &m.activities
	a.mu.Lock()
	defer a.mu.Unlock()
	if list := a.clients.find(cut(clientID)); list != nil {
		for _, x := range slices.Backward(*list) {
			if x.kind == ClientConnected {
				return m.o.Wall(x.at), x
			}
		}
	}
	return time.Time{}, activity{}
}

// addToTopic remembers a message.
func (m *Memory) addToTopic(e *event.Event) {
	p := e.Message
	x := activity{kind: MessagePublished, text: e.ClientID, qos: p.QoS(), retain: p.Retain(), empty: len(p.Payload()) == 0}
	x.dup, x.packetID, x.number, x.sampled = p.Dup(), p.ID, checksum(p.Payload()), e.Sampled
	x.filtered = m.o.Filters()
	name := p.Topic()
	if len(name) > TextBytes {
		name = []byte(cut(string(name[:TextBytes+1])))
	}
	a := &m.activities
	a.mu.Lock()
	defer a.mu.Unlock()
	var list *[]activity
	if i, ok := a.topics.index[string(name)]; ok { // find would need a copy of the name
		list = &a.topics.all[i].value
	}
	m.add(&a.topics, list, func() string { return string(name) }, x, MessagesPerTopic)
	if e.Incomplete {
		a.topics.forgotten = max(a.topics.forgotten, (m.o.Now()/1e9+1)*1e9)
	}
}

// checksum tells payloads apart, alike on all nodes. Of a long one it reads the length and both ends. It is never 0.
func checksum(payload []byte) uint32 {
	const end = 2 << 10
	sum := uint32(len(payload))
	if len(payload) > 2*end {
		sum = crc32.Update(sum, crc32.IEEETable, payload[:end])
		payload = payload[len(payload)-end:]
	}
	return max(crc32.Update(sum, crc32.IEEETable, payload), 1)
}

// add appends x to the list of a key in a table, which is nil if the key is new. The caller holds mu.
func (m *Memory) add(to *activityTable, list *[]activity, key func() string, x activity, limit int) {
	if list == nil {
		list = to.insert(key(), int(m.o.Budget().Share(MaxActive)))
		if n := len(*list); n > 0 {
			to.forgotten = max(to.forgotten, (*list)[n-1].at)
		}
		*list = slices.Delete(*list, 0, len(*list))
	}
	if len(*list) == limit {
		i := oldestOfCommonKind(*list)
		*list = slices.Delete(*list, i, i+1)
	}
	a := &m.activities
	a.last = max(a.last+1, m.o.Now())
	x.at, x.text = a.last, cut(x.text)
	*list = append(*list, x)
}

// oldestOfCommonKind chooses the activity to forget, so that many connections do not hide one subscription.
func oldestOfCommonKind(all []activity) int {
	var counts [activityKinds]int
	for i := range all {
		counts[all[i].kind]++
	}
	highest := slices.Max(counts[:])
	return slices.IndexFunc(all, func(x activity) bool { return counts[x.kind] == highest })
}
