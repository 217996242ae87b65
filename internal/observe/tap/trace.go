package tap

import (
	"bytes"
	"cmp"
	"hash/maphash"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// Step is one event on a message's way through the broker.
type Step struct {
	Message *Message
	Kind    StepKind
	At      time.Time
	// Client is the publisher or the subscriber that the step is about. It is empty for the broker itself.
	Client string
	QoS    packet.QoS
	ID     uint16 // packet identifier
	Code   packet.Reason
	Why    string // of Lost, Refused and SetAside, and the error of Stored
	// To lists the first recipients in a Routed step. Recipients is the total number of recipients.
	To         []broker.Recipient
	Recipients int
	Absent     int // how many Lost steps follow Routed, for clients that are away
	Elsewhere  []broker.RemoteSubscriber
}

// StepKind says what happened.
type StepKind uint8

// The steps, in their usual order.
const (
	Published    StepKind = iota // a client or the broker has published the message
	Routed                       // its recipients are known
	Stored                       // it is on the disk, or the store has refused it
	Acknowledged                 // the publisher has its PUBACK or PUBREC
	Sent                         // it was sent to a subscriber
	Received                     // the subscriber has acknowledged it with PUBACK or PUBREC
	Completed                    // the subscriber has sent PUBCOMP
	Lost                         // the subscriber does not get it
	Refused                      // the broker did not accept it
	SetAside                     // a forward keeps it among its rejected messages
)

var stepNames = [...]string{
	"published", "routed", "stored", "acknowledged", "sent", "received", "completed", "lost", "refused", "set aside",
}

// String returns the name of the step.
func (k StepKind) String() string { return stepNames[k] }

// Message is a message that a Tracer follows.
type Message struct {
	Number    uint64 // from 1
	Topic     string
	Publisher string // client identifier; empty: the broker, the API or a program
	Will      bool   // it is the will of Publisher
	Again     bool   // the publisher sends it again, as it has no acknowledgement
	Size      int    // of the payload
	QoS       packet.QoS
	Begin     time.Time
	Parent    string // its user property traceparent

	hash   uint64
	token  uint64
	retain bool
	to     map[string]progress // the recipients
}

// progress says how far a message is on its way to a recipient.
type progress uint8

const (
	waiting  progress = iota // it was not sent
	inFlight                 // it was sent, and the recipient has to acknowledge it
	done                     // the recipient has it, or it is lost
	resent                   // the connection has ended before the acknowledgement
	givenUp                  // a forward has not passed it on, so its acknowledgement means nothing
)

// Limits of a Tracer.
const (
	maxFollowed = 1000             // messages
	followedFor = 10 * time.Minute // after it was published
)

// Tracer reconstructs the path of each message from the packets of a broker. Outgoing messages carry no identifier that
// links them to their publication, so the Tracer matches them by topic and payload. It assumes that a recipient gets
// identical messages oldest first. A message is followed to its first 100 recipients.
type Tracer struct {
	// OnlyTraced ignores messages without the user property traceparent.
	OnlyTraced bool

	filter string
	step   func(Step)
	seed   maphash.Seed

	mu       sync.Mutex // guards the fields below
	count    uint64
	messages []*Message            // oldest first
	equal    map[uint64][]*Message // messages, indexed by the hash of topic and payload
	inbound  exchanges
	outbound exchanges
	last     map[broker.TapConnection]*Message // published and not yet routed
}

// traceparent is the user property that names the span of the publisher, as in HTTP.
const traceparent = "traceparent"

// exchanges holds the unacknowledged messages, by connection and packet identifier.
type exchanges map[broker.TapConnection]map[uint16]*Message

func (x exchanges) add(on broker.TapConnection, id uint16, m *Message) {
	if x[on] == nil {
		x[on] = map[uint16]*Message{}
	}
	x[on][id] = m
}

// NewTracer returns a Tracer for messages whose topic matches a filter. It calls step from any goroutine, one call at a
// time. step must return immediately.
func NewTracer(filter string, step func(Step)) *Tracer {
	return &Tracer{
		filter: filter, step: step, seed: maphash.MakeSeed(), equal: map[uint64][]*Message{}, inbound: exchanges{}, outbound: exchanges{},
		last: map[broker.TapConnection]*Message{},
	}
}

// Observe processes an event from Broker.Tap.
func (t *Tracer) Observe(e *broker.TapEvent) {
	now := time.Now()
	switch e.Kind {
	case broker.MessageRouted:
		t.routed(e, now)
	case broker.MessageStored:
		t.stored(e, now)
	case broker.ConnectionEnded:
		t.ended(e)
	case broker.MessageSetAside:
		t.giveUp(e, SetAside, now)
	case broker.MessageDropped:
		t.giveUp(e, Lost, now)
	case broker.PacketReceived, broker.PacketSent:
		switch typ := packet.FrameType(e.Head); typ {
		case packet.PUBLISH:
			if !topic.Match(t.filter, string(e.Topic)) {
				return
			}
			if e.Kind == broker.PacketReceived {
				t.published(e, now)
			} else {
				t.sent(e, now)
			}
		case packet.PUBACK, packet.PUBREC, packet.PUBCOMP:
			t.answered(e, typ, now)
		}
	}
}

// ObserveLoss processes an event from Broker.Observe.
func (t *Tracer) ObserveLoss(o broker.Observation) {
	if o.Message == nil || (o.Kind != broker.Lost && o.Kind != broker.Refused) || !topic.Match(t.filter, string(o.Message.Topic())) {
		return
	}
	if o.Why == broker.DropRejected { // answered reports it, with the code
		return
	}
	h := t.hash(o.Message.Topic(), o.Message.Payload())
	t.mu.Lock()
	defer t.mu.Unlock()
	s := Step{Kind: Lost, At: time.Now(), Client: o.ClientID, Why: o.Why.String()}
	if o.Kind == broker.Refused {
		s.Kind = Refused
		for _, m := range t.equal[h] { // the last one that the client has published
			if m.Publisher == o.ClientID {
				s.Message = m
			}
		}
	} else if s.Message = t.findLost(h, o); s.Message != nil {
		s.Message.to[o.ClientID] = done
	}
	if s.Message != nil {
		t.step(s)
	}
}

// findLost returns the traced message that the loss o refers to, or nil. A message that was already sent can be lost
// only when its session ends. The caller holds mu.
func (t *Tracer) findLost(hash uint64, o broker.Observation) *Message {
	if o.Why == broker.DropSessionEnded {
		if m := cmp.Or(t.find(hash, o.ClientID, inFlight), t.find(hash, o.ClientID, resent)); m != nil {
			return m
		}
	}
	return t.find(hash, o.ClientID, waiting)
}

func (t *Tracer) hash(name, payload []byte) uint64 {
	var h maphash.Hash
	h.SetSeed(t.seed)
	h.Write(name)
	h.WriteByte(0)
	h.Write(payload)
	return h.Sum64()
}

// begin follows a new message. mu is held.
func (t *Tracer) begin(m *Message, name, payload []byte, now time.Time) {
	t.count++
	m.Number = t.count
	m.Topic = string(name)
	m.Size = len(payload)
	m.Begin = now
	m.hash = t.hash(name, payload)
	t.forget(now, maxFollowed-1)
	t.messages = append(t.messages, m)
	t.equal[m.hash] = append(t.equal[m.hash], m)
}

// forget stops tracing expired messages. It then drops the oldest messages until at most n are left. If a dropped
// message is in flight, its acknowledgements are still reported. The caller holds mu.
func (t *Tracer) forget(now time.Time, n int) {
	old := 0
	for ; old < len(t.messages) && (len(t.messages)-old > n || now.Sub(t.messages[old].Begin) > followedFor); old++ {
		m := t.messages[old]
		m.to = nil
		if t.equal[m.hash] = t.equal[m.hash][1:]; len(t.equal[m.hash]) == 0 {
			delete(t.equal, m.hash)
		}
	}
	clear(t.messages[:old])
	t.messages = t.messages[old:]
}

func (t *Tracer) published(e *broker.TapEvent, now time.Time) {
	hdr := headerSize(e.Head)
	var p packet.Publish
	if hdr == 0 || p.Parse(e.Head, hdr, e.Client.Version) != nil {
		return
	}
	m := &Message{Publisher: e.Client.ID, QoS: p.QoS(), Again: p.Dup(), retain: p.Retain()}
	for k, v := range p.User() {
		if string(k) == traceparent {
			m.Parent = string(v)
		}
	}
	if t.OnlyTraced && m.Parent == "" {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.begin(m, e.Topic, p.Payload(), now)
	m.Size += max(packet.FrameSize(e.Head)-len(e.Head), 0) // the end of a message that is too large is missing
	t.last[e.Connection] = m
	if p.QoS() > 0 {
		t.inbound.add(e.Connection, p.ID, m)
	}
	t.step(Step{Message: m, Kind: Published, At: now, Client: m.Publisher, QoS: m.QoS, ID: p.ID})
}

func (t *Tracer) routed(e *broker.TapEvent, now time.Time) {
	if !topic.Match(t.filter, string(e.Topic)) {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	m := t.last[e.Connection]
	delete(t.last, e.Connection)
	if m == nil || m.hash != t.hash(e.Topic, e.Payload) { // a will, or published by the API or a program
		if t.OnlyTraced {
			return
		}
		m = &Message{Publisher: e.Client.ID, QoS: e.QoS, Will: e.Will, retain: e.Retain}
		t.begin(m, e.Topic, e.Payload, now)
		t.step(Step{Message: m, Kind: Published, At: now, Client: m.Publisher, QoS: m.QoS})
	}
	m.token = e.Token
	m.to = make(map[string]progress, len(e.To))
	for _, r := range e.To {
		m.to[r.ClientID] = waiting
	}
	to := slices.SortedFunc(slices.Values(e.To), func(a, b broker.Recipient) int { return strings.Compare(a.ClientID, b.ClientID) })
	t.step(Step{Message: m, Kind: Routed, At: now, To: to, Recipients: e.Recipients, Absent: len(e.Absent), Elsewhere: e.Elsewhere})
	for _, client := range slices.Sorted(slices.Values(e.Absent)) {
		t.step(Step{Message: m, Kind: Lost, At: now, Client: client, Why: "the client is offline, and QoS 0 is not queued"})
	}
}

func (t *Tracer) stored(e *broker.TapEvent, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, m := range t.inbound[e.Connection] {
		if m.token != e.Token {
			continue
		}
		s := Step{Message: m, Kind: Stored, At: now}
		if e.Err != nil {
			s.Why = e.Err.Error()
		}
		t.step(s)
		return
	}
}

// giveUp reports a step of the given kind when a forward has abandoned a message instead of sending it to its
// destination.
func (t *Tracer) giveUp(e *broker.TapEvent, kind StepKind, now time.Time) {
	h := t.hash(e.Topic, e.Payload)
	t.mu.Lock()
	defer t.mu.Unlock()
	if m := t.find(h, e.Client.ID, inFlight); m != nil {
		m.to[e.Client.ID] = givenUp
		t.step(Step{Message: m, Kind: kind, At: now, Client: e.Client.ID, Why: e.Err.Error()})
	}
}

// find returns the oldest message that has the given hash and whose delivery to client is at the given stage. It
// returns nil if there is none. The caller holds mu.
func (t *Tracer) find(hash uint64, client string, at progress) *Message {
	for _, m := range t.equal[hash] {
		if now, ok := m.to[client]; ok && now == at {
			return m
		}
	}
	return nil
}

func (t *Tracer) sent(e *broker.TapEvent, now time.Time) {
	if t.OnlyTraced && e.Client.Version >= packet.V5 && !bytes.Contains(e.Head, []byte(traceparent)) {
		return // earlier versions have no user properties
	}
	h := t.hash(e.Topic, e.Payload)
	first := e.Head[0]
	q := packet.QoS(first >> 1 & 3)
	dup := first&8 != 0
	retain := first&1 != 0
	t.mu.Lock()
	defer t.mu.Unlock()
	t.forget(now, maxFollowed)
	at := waiting
	if dup {
		at = resent
	}
	m := t.find(h, e.Client.ID, at)
	if m != nil {
		m.to[e.Client.ID] = done
		if q > 0 {
			m.to[e.Client.ID] = inFlight
		}
	} else if retain { // for a new subscription
		for _, x := range t.equal[h] {
			if x.retain {
				m = x
			}
		}
	}
	if m == nil {
		return // published before the trace began
	}
	id := publishID(e.Head, headerSize(e.Head))
	if q > 0 {
		t.outbound.add(e.Connection, id, m)
	}
	t.step(Step{Message: m, Kind: Sent, At: now, Client: e.Client.ID, QoS: q, ID: id})
}

// answered handles an acknowledgement packet from the client or from the broker.
func (t *Tracer) answered(e *broker.TapEvent, typ packet.Type, now time.Time) {
	id, code, err := packet.ParseAck(e.Head, headerSize(e.Head), e.Client.Version)
	if err != nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	s := Step{At: now, Client: e.Client.ID, ID: id, Code: code, QoS: packet.ExactlyOnce}
	if typ == packet.PUBACK {
		s.QoS = packet.AtLeastOnce
	}
	open := t.outbound[e.Connection]
	if e.Kind == broker.PacketSent {
		open = t.inbound[e.Connection]
	}
	if s.Message = open[id]; s.Message == nil {
		return
	}
	if typ != packet.PUBREC || code.Failed() {
		delete(open, id)
	}
	switch {
	case e.Kind == broker.PacketSent && typ == packet.PUBCOMP:
		return // the message was accepted with PUBREC
	case e.Kind == broker.PacketSent:
		s.Kind = Acknowledged
	case s.Message.to[e.Client.ID] == givenUp:
		return
	case typ == packet.PUBCOMP:
		s.Kind = Completed
	default:
		s.Kind = Received
		if s.Message.to[e.Client.ID] == inFlight {
			s.Message.to[e.Client.ID] = done
		}
	}
	t.step(s)
}

// ended discards the Tracer's state for a closed connection. It marks messages that the client has not acknowledged as
// resent, because the broker sends them again on the client's next connection.
func (t *Tracer) ended(e *broker.TapEvent) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, m := range t.outbound[e.Connection] {
		if m.to[e.Client.ID] == inFlight {
			m.to[e.Client.ID] = resent
		}
	}
	delete(t.last, e.Connection)
	delete(t.inbound, e.Connection)
	delete(t.outbound, e.Connection)
}
