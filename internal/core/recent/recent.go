// Package recent remembers a broker's latest events in bounded memory, to explain later why a client is missing or a
// message did not arrive. Start with Memory.Read.
package recent

import (
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/budget"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/packet"
)

// Options are what a Memory has to know about its broker.
type Options struct {
	Now        func() int64           // the broker's clock, in Unix nanoseconds
	Wall       func(int64) time.Time  // converts a result of Now
	WallSecond func(uint32) time.Time // converts a reading of the broker's clock in seconds
	Budget     func() budget.Memory
	Filters    func() bool // reports whether the access rules may deny individual messages
}

// Memory holds a broker's latest events. It is safe for concurrent use.
type Memory struct {
	o          Options
	activities activities
	losses     losses
	failures   failures
	harmless   ring[Ending]
	refused    ring[RefusedSubscription]
	lacking    lacking
	denials    ring[Denial]

	unacknowledged ring[unacknowledged]
}

// Failure is a connection that was refused, or that ended without a normal DISCONNECT from the client.
type Failure struct {
	At       time.Time
	ClientID string // empty if the client did not send it
	Username string // as the client sent it, at most 256 bytes; it may not have been verified
	Address  string
	Refused  bool // it got no successful CONNACK
	Code     packet.Reason
	Text     string
	Detail   string // from the Authenticator; it may reveal whether a user exists
}

// RefusedSubscription is a topic filter that the broker has refused in a SUBSCRIBE.
type RefusedSubscription struct {
	ClientID string
	Filter   string // at most 256 bytes
	Code     packet.Reason
	Rule     string // the ACL rule that denies it; empty for other reasons
	At       time.Time
}

// Denial is a message, a will or a subscription that the access rules have denied.
type Denial struct {
	ClientID, Username, Topic string
	Subscribe                 bool
	QoS                       packet.QoS // of a message or a will
	Retain                    bool
	At                        time.Time
}

const (
	// TextBytes is the length in bytes to which strings from a client, such as topics, are truncated.
	TextBytes = 256
	// ringSize is how many events each ring remembers.
	ringSize = 1024
)

// New returns a Memory that records the events of s for the lifetime of the stream.
func New(s *event.Stream, o Options) *Memory {
	m := &Memory{o: o}
	s.Read(m.Read, event.RulesChanged, event.Admitted, event.ConnectRefused, event.Disconnected, event.Subscribed, event.Resubscribed,
		event.Unsubscribed, event.FilterRefused, event.PublishDenied, event.Invalid, event.Checked, event.Lost, event.Refused,
		event.Unacknowledged)
	return m
}

// Read remembers an event.
func (m *Memory) Read(e event.Event) {
	switch e.Kind {
	case event.RulesChanged:
		m.activities.rulesChanged.Store(m.o.Now())
	case event.Admitted:
		k := e.Connect
		m.addToClient(e.ClientID, activity{
			kind: ClientConnected, address: e.Address, user: cut(e.Username), expiry: e.Expiry, keepAlive: k.KeepAlive,
			cleanStart: k.CleanStart, resumed: k.Resumed, replaced: k.Replaced, number: k.WillDelay,
			text: strings.Clone(e.Topic), // a copy does not keep the will's payload in memory
		})
	case event.ConnectRefused:
		m.addFailure(&e)
	case event.Disconnected:
		if e.Failed {
			m.addFailure(&e)
		}
		m.addToClient(e.ClientID, activity{
			kind: ClientDisconnected, address: e.Address, code: e.Code, text: e.Text, expiry: e.Expiry, number: e.Messages,
			keepAlive: e.Silence,
		})
	case event.Subscribed:
		m.addToClient(e.ClientID, activity{kind: ClientSubscribed, text: e.Topic, qos: e.QoS})
	case event.Resubscribed:
		m.addToClient(e.ClientID, activity{kind: ClientResubscribed, text: e.Topic, qos: e.QoS})
	case event.Unsubscribed:
		m.addToClient(e.ClientID, activity{kind: ClientUnsubscribed, text: e.Topic, code: e.Code})
	case event.FilterRefused:
		if e.Code == packet.NotAuthorized {
			m.addDenial(&e)
		}
		m.lacking.add(&e, m.wallNow())
		m.refused.put(RefusedSubscription{e.ClientID, cut(e.Topic), e.Code, e.Text, m.wallNow()})
	case event.PublishDenied:
		m.addDenial(&e)
	case event.Invalid:
		m.addToClient(e.ClientID, activity{kind: MessageInvalid, text: e.Topic})
	case event.Checked:
		m.addToTopic(&e)
	case event.Unacknowledged:
		m.unacknowledged.put(unacknowledged{m.o.Now(), cut(e.ClientID), cut(string(e.Message.Topic())), checksum(e.Message.Payload())})
	case event.Lost, event.Refused:
		if e.ClientID != "" && !e.Harmless {
			m.addLoss(&e)
		}
	}
}

// RefusedSubscriptions returns the refused subscriptions of a client, the latest first.
func (m *Memory) RefusedSubscriptions(clientID string) []RefusedSubscription {
	return m.refused.latest(func(x RefusedSubscription) bool { return x.ClientID == clientID })
}

// Denials returns the denials of a user's clients, the latest first.
func (m *Memory) Denials(username string) []Denial {
	return m.denials.latest(func(x Denial) bool { return x.Username == username })
}

func (m *Memory) addDenial(e *event.Event) {
	m.denials.put(Denial{e.ClientID, e.Username, cut(e.Topic), e.Kind == event.FilterRefused, e.QoS, e.Retain, m.wallNow()})
}

func (m *Memory) wallNow() time.Time { return m.o.Wall(m.o.Now()) }

// cut truncates a string from a client to TextBytes, so that remembering it takes bounded memory.
func cut(s string) string { return phrase.Cut(s, TextBytes) }
