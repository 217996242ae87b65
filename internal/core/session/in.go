package session

import (
	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/packet"
)

// In is the receiving half of a session. The identifiers of QoS 2 messages outlive the connection. Aliases and waiting
// acknowledgements do not.
type In struct {
	Recv    qos.Receiver
	aliases [][]byte // topics by alias-1; they are replaced, never overwritten
	acks    *acks    // nil until an acknowledgement has to wait
	first   uint64   // the first token
	// AliasMax is the Topic Alias Maximum that the CONNACK has granted.
	AliasMax uint16
}

// NewIn returns the receiving half of a session. It numbers its commits with tokens that start at first. Choose a range
// that no earlier In of the session has used, because the store may still finish commits with the old tokens. The zero
// In is ready for use too.
func NewIn(first uint64) *In { return &In{first: first} }

// Idle reports whether s holds no state that a later connection needs: no QoS 2 identifiers and no waiting
// acknowledgements.
func (s *In) Idle() bool {
	return s.Recv.Len() == 0 && s.Waiting() == 0 && (s.acks == nil || len(s.acks.orphans) == 0)
}

// Verdict tells what to do with an inbound PUBLISH.
type Verdict struct {
	// Duplicate means that the message has been published before, and is only acknowledged again.
	Duplicate bool
	// Ack is the acknowledgement to send when the message is stored: PUBACK, PUBREC or 0 for none.
	Ack packet.Type
	// Code is 0x80 or higher if the client has to be disconnected.
	Code packet.Reason
}

// Register records a PUBLISH until it is acknowledged, and recognizes QoS 2 duplicates.
func (s *In) Register(p *packet.Publish) Verdict {
	switch p.QoS() {
	case 0:
		return Verdict{}
	case 1: // never a duplicate, even with the DUP flag [MQTT-4.3.2-5]
		if !s.Recv.Begin() {
			return Verdict{Code: packet.ReceiveMaximumExceeded} // [MQTT-3.3.4-7]
		}
		return Verdict{Ack: packet.PUBACK}
	}
	dup, ok := s.Recv.Publish(p.ID)
	if !ok {
		return Verdict{Code: packet.ReceiveMaximumExceeded}
	}
	return Verdict{Duplicate: dup, Ack: packet.PUBREC} // [MQTT-4.3.3-8], [MQTT-4.3.3-10]
}

// Acked is called when the acknowledgement of a PUBLISH is sent. If a QoS 2 message was refused, its identifier is free
// again [MQTT-4.3.3-9].
func (s *In) Acked(t packet.Type, id uint16, code packet.Reason) {
	switch {
	case t == packet.PUBACK:
		s.Recv.End()
	case code.Failed():
		s.Recv.Release(id)
	}
}

// Release handles a PUBREL, and returns the reason code for the PUBCOMP [MQTT-4.3.3-11].
func (s *In) Release(id uint16) packet.Reason {
	if s.Recv.Release(id) {
		return packet.Success
	}
	return packet.PacketIdentifierNotFound
}

// Resolve handles the topic alias of a PUBLISH. It stores the alias if the packet has a topic, and otherwise sets the
// topic. If the result is not Success, it is the reason code for a DISCONNECT. [MQTT-3.3.2-8], [MQTT-3.3.2-9],
// [MQTT-3.3.2-12]
func (s *In) Resolve(p *packet.Publish) packet.Reason {
	if p.Alias == 0 || p.Alias > s.AliasMax {
		return packet.TopicAliasInvalid
	}
	i := int(p.Alias) - 1
	if name := p.Topic(); len(name) > 0 {
		for len(s.aliases) <= i {
			s.aliases = append(s.aliases, nil)
		}
		if string(s.aliases[i]) != string(name) {
			s.aliases[i] = append([]byte(nil), name...)
		}
		return packet.Success
	}
	if i >= len(s.aliases) || s.aliases[i] == nil {
		return packet.ProtocolError // 3.3.2.3.4: the alias has no topic
	}
	p.SetTopic(s.aliases[i])
	return packet.Success
}

// Resume begins a new connection, and discards topic aliases [MQTT-3.3.2-7] and waiting acknowledgements. Tokens are
// not reused, so Commit can still release the identifier of a QoS 2 message from the old connection if storing it
// fails.
func (s *In) Resume(receiveMax, aliasMax uint16) {
	s.Recv.Resume()
	s.Recv.Max = receiveMax
	s.AliasMax = aliasMax
	s.aliases = nil
	a := s.acks
	if a == nil {
		return
	}
	q := a.waiting()
	for i := range q {
		switch w := &q[i]; {
		case w.Type != packet.PUBREC:
		case !w.done && w.commitOf == 0:
			a.orphans = append(a.orphans, orphan{a.first + uint64(i), w.ID})
		case w.done && w.Code.Failed():
			s.Recv.Release(w.ID)
		}
	}
	*a = acks{first: a.first + uint64(len(q)), orphans: a.orphans}
}

// Ack is the acknowledgement of a PUBLISH.
type Ack struct {
	Type packet.Type
	Code packet.Reason
	ID   uint16
}

// acks sends acknowledgements in the order of the PUBLISHes, although their commits finish in any order [MQTT-4.6.0-2],
// [MQTT-4.6.0-3].
type acks struct {
	first     uint64 // the token of q[head]
	head      int    // q[:head] has been sent
	q         []waiting
	orphans   []orphan
	dependent int // entries of q with commitOf
}

type waiting struct {
	Ack
	done     bool
	commitOf uint64 // a duplicate waits for the commit with this token; 0: for its own
}

// orphan is a QoS 2 message from an earlier connection that has not been committed.
type orphan struct {
	tok uint64
	id  uint16
}

func (a *acks) waiting() []waiting { return a.q[a.head:] }

// Waiting returns the number of acknowledgements that wait for a commit, or for another acknowledgement.
func (s *In) Waiting() int {
	if s.acks == nil {
		return 0
	}
	return len(s.acks.waiting())
}

// NextToken returns the token that the next call of Wait will use. It does not reserve the token: nothing may call Wait
// in between.
func (s *In) NextToken() uint64 {
	if s.acks == nil {
		s.acks = &acks{first: max(s.first, 1)}
	}
	return s.acks.first + uint64(len(s.acks.waiting()))
}

// Wait queues an acknowledgement until Commit is called with its token. Call NextToken beforehand to get the token.
func (s *In) Wait(t packet.Type, id uint16) {
	s.NextToken()
	s.acks.q = append(s.acks.q, waiting{Ack: Ack{Type: t, ID: id}})
}

// WaitUnmatched is like Wait for a message without subscribers, whose acknowledgement says so if the commit succeeds.
func (s *In) WaitUnmatched(t packet.Type, id uint16) {
	s.Wait(t, id)
	s.acks.q[len(s.acks.q)-1].Code = packet.NoMatchingSubscribers
}

// PendingCommit returns the token of the commit that a QoS 2 duplicate has to wait for. ok is false if the original
// message has been committed.
func (s *In) PendingCommit(id uint16) (tok uint64, ok bool) {
	if s.acks == nil {
		return 0, false
	}
	for i, w := range s.acks.waiting() {
		if w.ID == id && w.Type == packet.PUBREC && !w.done && w.commitOf == 0 {
			return s.acks.first + uint64(i), true
		}
	}
	for _, u := range s.acks.orphans {
		if u.id == id {
			return u.tok, true
		}
	}
	return 0, false
}

// WaitForCommit adds the acknowledgement of a duplicate that waits for the commit of the original message.
func (s *In) WaitForCommit(t packet.Type, id uint16, tok uint64) {
	s.Wait(t, id)
	s.acks.q[len(s.acks.q)-1].commitOf = tok
	s.acks.dependent++
}

// AckFor returns the type of the acknowledgement that waits for a commit, if there is one.
func (s *In) AckFor(tok uint64) (t packet.Type, ok bool) {
	if s.acks == nil {
		return 0, false
	}
	for i, w := range s.acks.waiting() {
		if !w.done && (w.commitOf == tok || (w.commitOf == 0 && s.acks.first+uint64(i) == tok)) {
			return w.Type, true
		}
	}
	return 0, false
}

// Commit ends the wait for the commit with this token.
func (s *In) Commit(tok uint64, code packet.Reason) {
	a := s.acks
	if a == nil {
		return
	}
	q := a.waiting()
	if tok >= a.first && tok-a.first < uint64(len(q)) && q[tok-a.first].commitOf == 0 {
		w := &q[tok-a.first]
		if w.done || code != packet.Success { // else it keeps the code of WaitUnmatched
			w.Code = code
		}
		w.done = true
	}
	for i := 0; a.dependent > 0 && i < len(q); i++ {
		if q[i].commitOf == tok && !q[i].done {
			q[i].Code = code
			q[i].done = true
			a.dependent--
		}
	}
	for i, u := range a.orphans {
		if u.tok != tok {
			continue
		}
		if code.Failed() { // if it is sent again, it is a new message
			s.Recv.Release(u.id)
		}
		a.orphans = append(a.orphans[:i], a.orphans[i+1:]...)
		return
	}
}

// Next returns and removes the next acknowledgement, if it may be sent.
func (s *In) Next() (a Ack, ok bool) {
	if s.acks == nil {
		return Ack{}, false
	}
	q := s.acks.waiting()
	if len(q) == 0 || !q[0].done {
		return Ack{}, false
	}
	s.acks.head++
	s.acks.first++
	a = q[0].Ack
	switch k := s.acks; {
	case len(q) == 1:
		k.q = k.q[:0]
		k.head = 0
		if cap(k.q) > 256 {
			k.q = nil
		}
	case k.head >= 64 && 2*k.head > len(k.q):
		k.q = k.q[:copy(k.q, q[1:])]
		k.head = 0
	}
	return a, true
}
