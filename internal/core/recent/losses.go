package recent

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/event"
)

// Loss describes messages that one client has lost for one reason.
type Loss struct {
	ClientID string
	// Refused is true if the client published the messages and the broker did not accept them. It is false if the
	// client is a subscriber that should have received them.
	Refused  bool
	Why      event.DropReason
	Topic    string // of the last message, at most 256 bytes; empty if the message was only on disk
	Messages uint64
	// First and Last are the times of the first and the last loss, to the second.
	First, Last time.Time
}

// LostMessage is one message that a client has lost.
type LostMessage struct {
	ClientID string
	Refused  bool // as in Loss
	Why      event.DropReason
	Topic    string // at most 256 bytes
	At       time.Time
}

// MaxLosses is how many combinations of client and reason are remembered.
const MaxLosses = 1024

// losses remembers which clients have lost messages recently.
type losses struct {
	mu     sync.Mutex // may be locked while any other lock is held
	totals keyedRing[lossKey, lossEntry]

	messages ring[lostTopic]
}

// lostTopic is the form in which a LostMessage is stored.
type lostTopic struct {
	lossKey
	topic string
	at    int64
}

type lossKey struct {
	client  string
	refused bool
	why     event.DropReason
}

type lossEntry struct {
	topic       string
	messages    uint64
	denied      []Attempt
	peer        cause.Peer // at the last loss; zero if the CONNECT was forgotten
	first, last int64      // readings of the broker's clock
}

func (m *Memory) addLoss(e *event.Event) {
	k := lossKey{e.ClientID, e.Kind == event.Refused, e.Why}
	topic := cut(e.Topic)
	now := m.o.Now()
	l := &m.losses
	l.mu.Lock()
	defer l.mu.Unlock()
	if topic != "" {
		l.messages.put(lostTopic{k, topic, now})
	}
	x := l.totals.find(k)
	if x == nil {
		x = l.totals.insert(k, MaxLosses)
		*x = lossEntry{first: now}
	}
	if x.messages == 0 || now/1e9 != x.last/1e9 { // a flood asks once a second
		_, x.peer = m.LastAdmission(k.client)
	}
	if k.refused && k.why == event.DropDenied {
		attempt := Attempt{Topic: topic}
		if e.Message != nil {
			attempt.QoS = e.Message.QoS()
			attempt.Retain = e.Message.Retain()
		}
		x.denied = withAttempt(x.denied, attempt)
	}
	x.topic = topic
	x.last = now
	x.messages++
}

// LostMessages returns the latest lost or refused messages for which f returns true, newest first.
func (m *Memory) LostMessages(f func(LostMessage) bool) []LostMessage {
	var all []LostMessage
	for _, x := range m.losses.messages.latest(func(lostTopic) bool { return true }) { // f runs without the lock
		if lost := (LostMessage{x.client, x.refused, x.why, x.topic, m.o.Wall(x.at)}); f(lost) {
			all = append(all, lost)
		}
	}
	return all
}

// Losses returns the losses of a client, the latest first. An empty clientID selects all clients.
func (m *Memory) Losses(clientID string) []Loss {
	all := []Loss{}
	for _, x := range m.LossesWithPeers(clientID) {
		all = append(all, x.Loss)
	}
	return all
}

// PeerLoss is a Loss with the user and the address that its client had then, as far as they are known.
type PeerLoss struct {
	Loss
	cause.Peer
	Denied []Attempt // a few messages that the access rules have denied, the latest first
}

// LossesWithPeers is like Losses, and also knows about clients that have left no session.
func (m *Memory) LossesWithPeers(clientID string) []PeerLoss {
	l := &m.losses
	l.mu.Lock()
	defer l.mu.Unlock()
	var some []keyed[lossKey, lossEntry]
	for _, x := range l.totals.all {
		if clientID == "" || x.key.client == clientID {
			some = append(some, x)
		}
	}
	slices.SortFunc(some, func(a, b keyed[lossKey, lossEntry]) int { return cmp.Compare(b.value.last, a.value.last) })
	all := make([]PeerLoss, len(some))
	for i := range some {
		k := &some[i].key
		x := &some[i].value
		first := m.o.WallSecond(uint32(x.first / 1e9))
		last := m.o.WallSecond(uint32(x.last / 1e9))
		all[i] = PeerLoss{Loss{k.client, k.refused, k.why, x.topic, x.messages, first, last}, x.peer, slices.Clone(x.denied)}
	}
	return all
}
