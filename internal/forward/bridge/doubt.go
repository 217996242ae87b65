package bridge

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/topic"
)

// When the far end hangs up, either it or a message is at fault. A message is set aside only on evidence:
//
//   - A DISCONNECT says that it is the cause; see blame.go.
//   - It has ended maxStrikes connections on its own, and the far end has accepted another message on the last of them.
//     For that a later message, the witness, goes ahead of it.
//   - Its topic has a precedent, see precedent.go, and others get through. Otherwise it waits for a witness, too.

const (
	// maxStrikes is the number of connections in a row that a message may end. A weak line fails a few times during
	// the same message by chance, and that must neither change the order nor set the message aside.
	maxStrikes = 10
	// witnessTime is the number of pauses for which a suspect waits for a witness, before it is tried without one.
	witnessTime = 120
	// lately is how long an accepted message shows that the far end works, if the suspect has a precedent.
	lately = time.Minute
)

// doubt finds a message that makes the far end hang up. It outlasts the connections.
type doubt struct {
	messages int  // how many of the first ones in the queue were in flight when a connection ended
	again    bool // they go one at a time

	suspect      key
	strikes      int
	needsWitness bool
	guilt        error // why the suspect is to be set aside, or nil
	reprieved    bool  // it could not be set aside

	// The connections that witnesses have ended since the far end last accepted a message.
	failedMessages map[key]int
	failedTopics   map[uint64]int

	// finished are messages behind a suspect that only lack their acknowledgement. They are not sent or counted again.
	finished map[key]bool

	acceptedAt    time.Time // zero after a failure that no precedent explains
	crowd         int       // how many messages of barred topics have to make room for a witness
	acceptedTopic []byte
	precedents    precedents
}

// hearing is the part of the doubt that lasts for one connection.
type hearing struct {
	witness *transfer
	waited  int  // pauses
	mixed   bool // a message with QoS 0 has left, so a DISCONNECT may be about that
}

// key identifies a message of the queue across connections.
type key [2]uint64

func (t *transfer) key() key { return key{t.stamp.Position, uint64(t.ID)} }

// begin makes a new connection prove with a ping that it works, before it sends the first message in doubt.
func (d *doubt) begin(out *flow) {
	if d.messages == 0 {
		return
	}
	out.to.ping()
	out.pongs = out.to.pings
	if d.again {
		out.cautious = d.messages
	}
}

// isolates reports whether no other message may be in flight with this one.
func (d *doubt) isolates(t *transfer) bool {
	return (d.strikes > 0 && d.suspect == t.key()) || d.precedents.find(t) != nil
}

// holdsBack reports whether the next message has to wait for the answers to others, or for a witness.
func (d *doubt) holdsBack(out *flow, t *transfer) bool {
	return d.isolates(t) && d.verdict(t, out.now) == nil && (len(out.unanswered) > 0 || d.awaitsWitness(out, t))
}

func (d *doubt) awaitsWitness(out *flow, t *transfer) bool {
	suspected := d.needsWitness && d.suspect == t.key()
	hearingGoesOn := !out.flowed && out.hearing.waited < witnessTime && d.crowd == 0
	if suspected && hearingGoesOn {
		return true
	}
	return !d.heedsPrecedents(out.now) && d.precedents.bar(t, out.now) != nil
}

// heedsPrecedents reports whether the far end seems to work, or whether only a verdict can make room for a witness.
func (d *doubt) heedsPrecedents(now time.Time) bool {
	return now.Sub(d.acceptedAt) < lately || d.crowd > 0
}

// isCrowded reports whether the window has only messages of barred topics, while others wait behind it.
func (d *doubt) isCrowded(out *flow) bool {
	const settled = 4 // pauses, after which the window has what it can take
	return out.hearing.waited >= settled && out.link.q.Status().Backlog > len(out.queue) &&
		!slices.ContainsFunc(out.queue, func(t *transfer) bool {
			p := d.precedents.find(t)
			return !t.done && (p == nil || p.convictions < maxConvictions)
		})
}

// callWitness is called after each pause. If the suspect waits for a witness, it sends the later message that is most
// likely to be accepted.
func (d *doubt) callWitness(out *flow) {
	if out.next == len(out.queue) || !d.awaitsWitness(out, out.queue[out.next]) || len(out.unanswered) > 0 || !out.hasRoom() {
		return
	}
	out.hearing.waited++
	if d.isCrowded(out) {
		d.crowd = len(out.queue)/4 + 1
		return
	}
	suspect := out.queue[out.next]
	later := slices.DeleteFunc(slices.Clone(out.queue[out.next+1:]), func(t *transfer) bool {
		return t.done || t.ID == out.lent || d.precedents.bar(t, out.now) != nil
	})
	if len(later) == 0 {
		return
	}
	failures := func(t *transfer) int {
		if t.topicKey() == suspect.topicKey() {
			return d.failedTopics[t.topicKey()] + d.strikes
		}
		return d.failedTopics[t.topicKey()]
	}
	out.hearing.witness = slices.MinFunc(later, func(a, b *transfer) int {
		return cmp.Or(
			d.failedMessages[a.key()]-d.failedMessages[b.key()],
			failures(a)-failures(b),
			topic.Depth(string(a.Topic()))-topic.Depth(string(b.Topic())),
		)
	})
	out.cautious = max(out.cautious, 1)
	out.send(out.hearing.witness)
}

// verdict returns why a message is set aside and not sent, or nil.
func (d *doubt) verdict(t *transfer, now time.Time) error {
	if d.guilt != nil && d.suspect == t.key() {
		return d.guilt
	}
	if !d.heedsPrecedents(now) {
		return nil
	}
	return d.precedents.bar(t, now)
}

// reprieve lets a message be sent again that could not be set aside.
func (d *doubt) reprieve(t *transfer) {
	d.closeCase()
	d.suspect = t.key()
	d.reprieved = true
	d.crowd = 0
	d.precedents.forget(t)
}

func (d *doubt) closeCase() {
	d.strikes = 0
	d.needsWitness = false
	d.guilt = nil
	d.reprieved = false
}

// accepted notes that the far end has taken a message.
func (d *doubt) accepted(out *flow, t *transfer) {
	d.acceptedAt, d.acceptedTopic = out.now, append(d.acceptedTopic[:0], t.Topic()...)
	d.failedMessages = nil
	d.failedTopics = nil
	d.precedents.forget(t)
}

// passed notes that the first message of the queue is done.
func (d *doubt) passed(t *transfer) {
	d.messages = max(d.messages-1, 0)
	d.crowd = max(d.crowd-1, 0)
	delete(d.finished, t.key())
	if d.suspect == t.key() {
		d.closeCase()
	}
}

// end learns from the end of a connection. It reports whether a next one is worth having at once.
func (d *doubt) end(out *flow, err error) bool {
	d.noteFinished(out)
	if !blamesMessage(err, out.to) || len(out.unanswered) == 0 {
		d.acceptedAt = time.Time{}
		return false
	}
	g, _ := errors.AsType[goodbye](err)
	d.again = d.messages > 0 || namesFault(g.code)
	d.messages = cmp.Or(d.messages, out.next)
	t, named := out.culprit(g)
	if t != nil && !named && d.precedents.find(t) == nil {
		d.acceptedAt = time.Time{}
	}
	switch {
	case t == nil:
		return false
	case t == out.hearing.witness:
		d.witnessFailed(t)
		return false
	}
	if d.suspect != t.key() {
		d.closeCase()
		d.suspect = t.key()
	}
	d.strikes++
	p := d.precedents.find(t)
	switch {
	case named:
		d.convict(t, fmt.Errorf("it has ended the connection: %w", err))
	case p != nil && d.heedsPrecedents(time.Now()):
		d.convict(t, fmt.Errorf("it has ended a connection, like the last message to its topic: %w", err))
	case out.flowed && (p != nil || d.strikes >= maxStrikes):
		d.convict(t, fmt.Errorf("it has ended %d connections in a row, while others get through: %w", d.strikes, err))
	default:
		d.needsWitness = p != nil || d.strikes >= maxStrikes-1
		return !d.reprieved && (d.strikes < maxStrikes || out.hearing.waited >= witnessTime)
	}
	return !d.reprieved
}

func (d *doubt) noteFinished(out *flow) {
	if d.strikes == 0 && out.hearing.witness == nil {
		return
	}
	if d.finished == nil || len(d.finished) > 2*maxInflight { // messages may have expired meanwhile
		d.finished = map[key]bool{}
	}
	for _, t := range out.queue {
		if t.done {
			d.finished[t.key()] = true
		}
	}
}

// witnessFailed gives the next connection to the suspect, and the one after that to another witness.
func (d *doubt) witnessFailed(t *transfer) {
	if d.failedMessages == nil || len(d.failedMessages) > 2*maxInflight { // messages may have expired meanwhile
		d.failedMessages = map[key]int{}
		d.failedTopics = map[uint64]int{}
	}
	d.failedMessages[t.key()]++
	d.failedTopics[t.topicKey()]++
	d.needsWitness = false
}

func (d *doubt) convict(t *transfer, why error) {
	d.guilt = why
	d.needsWitness = false
	if string(d.acceptedTopic) != string(t.Topic()) { // or else the topic is not the cause
		d.precedents.convict(t, why, time.Now())
	}
}
