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

// Activity is something that a client has done recently. Kind determines which fields are set. Strings are truncated to
// 256 bytes.
type Activity struct {
	Kind     ActivityKind
	At       time.Time
	ClientID string // empty for the broker or the embedding program
	Username string
	Topic    string
	Address  string // empty for a Unix socket
	Code     packet.Reason
	Text     string
	// Expiry is the session's expiry interval, and WillDelay the will's delay, both in seconds.
	Expiry, WillDelay uint32
	Messages          int // number of messages that the client published on the connection
	KeepAlive         uint16
	QoS               packet.QoS
	// Resumed means that the client continued a session. Replaced means that it discarded a session that had
	// subscriptions, which a cluster node cannot detect.
	CleanStart, Resumed, Replaced bool
	Retain, Empty, Dup            bool
	PacketID                      uint16
	Checksum                      uint32 // of the payload; 0 if it is unknown
	Sampled                       bool   // later messages on this topic in the same second were not recorded
	Filtered                      bool   // at the time, the ACL could deny individual messages; set for all kinds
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

// ActivityReport lists the recent client activities that the broker remembers.
type ActivityReport struct {
	Activities []Activity // the oldest first
	// The report covers every client that has connected since ClientsSince, and every topic that has had a message
	// since TopicsSince.
	ClientsSince, TopicsSince time.Time
	RulesChanged              time.Time // the last ACL change, or startup
	// QueuesQoS0 means that QoS 0 messages are queued for offline clients.
	QueuesQoS0 bool
	// Unacknowledged lists the QoS 1 messages that a subscriber had not acknowledged when its connection ended, the
	// latest first. At and ClientID describe the end of the connection; Topic and Checksum describe the message.
	Unacknowledged []Activity
}

const (
	// MessagesPerTopic is how many messages of one topic are remembered.
	MessagesPerTopic = 8
	// ActivitiesPerClient is how many activities of one client are remembered, not counting published messages.
	ActivitiesPerClient = 24
	// MaxActive is the maximum number of clients, and of topics, that are remembered. A small memory budget lowers the
	// limit.
	MaxActive = 2048
)

// activities remembers what clients have done, to explain later why a message did not arrive. Each client and each
// topic has its own bounded list, so a busy client cannot evict the activities of a quiet client.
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

// activity is the compact form in which an Activity is stored.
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

// Activity returns the remembered activities. started is the broker's start time. The caller must fill in the report's
// QueuesQoS0.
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

// describe expands x to an Activity. key is the client identifier or the topic under which x is stored.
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

// LastStart returns when a client last connected and whether it asked for a clean start. The time is zero if no
// connection is remembered.
func (m *Memory) LastStart(clientID string) (at time.Time, clean bool) {
	at, x := m.lastConnect(clientID)
	return at, x.cleanStart
}

// LastAdmission returns when a client last connected, and with which user name and address. The time is zero if no
// connection is remembered.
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
	x.dup = p.Dup()
	x.packetID = p.ID
	x.number = checksum(p.Payload())
	x.sampled = e.Sampled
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

// checksum returns a nonzero checksum of payload that is the same on all nodes. For a long payload it covers only the
// length and both ends.
func checksum(payload []byte) uint32 {
	const end = 2 << 10
	sum := uint32(len(payload))
	if len(payload) > 2*end {
		sum = crc32.Update(sum, crc32.IEEETable, payload[:end])
		payload = payload[len(payload)-end:]
	}
	return max(crc32.Update(sum, crc32.IEEETable, payload), 1)
}

// add appends x to list, and evicts an entry if the list already has limit entries. If list is nil, add first creates a
// list for key in the given table. The caller holds activities.mu.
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
	x.at = a.last
	x.text = cut(x.text)
	*list = append(*list, x)
}

// oldestOfCommonKind returns the index of the oldest activity of the most frequent kind. Evicting that activity keeps
// many reconnects from pushing out a single subscription.
func oldestOfCommonKind(all []activity) int {
	var counts [activityKinds]int
	for i := range all {
		counts[all[i].kind]++
	}
	highest := slices.Max(counts[:])
	return slices.IndexFunc(all, func(x activity) bool { return counts[x.kind] == highest })
}
