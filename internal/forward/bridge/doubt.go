package bridge

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/topic"
)

// When the far end hangs up, either the far end or a message is at fault. The message in question is the suspect. It is
// set aside only in these cases:
//
//   - A DISCONNECT names the suspect as the cause; see blame.go.
//   - The suspect has ended maxStrikes connections while it was alone in flight, and the far end accepted another
//     message on the last connection. To find that out, a later message is sent first, as a test message.
//   - Its topic or one of its traits is known to be bad (see bad_topics.go and traits.go), and other messages get
//     through. If none has done so recently, the suspect waits for a test message here too.
//
// A tick is the interval at which the flows are checked, Link.pause.

const (
	// maxStrikes is the number of consecutive connections that a message may end before it is set aside. It is high
	// because an unreliable network can fail several times during the same message by chance.
	maxStrikes = 10
	// maxTestWait is the number of ticks for which a suspect waits for a test message, before it is sent anyway.
	maxTestWait = 120
	// worksFor is how long the far end is assumed to work after it has accepted a message. In that time, messages to
	// bad topics are set aside without a test message.
	worksFor = time.Minute
)

// doubt collects evidence across connections to find a message that makes the far end hang up. There is one suspect at
// a time, described by strikes, needsTest, asideReason and asideFailed. Only the goroutine of Link.work uses a
// doubt.
type doubt struct {
	messages int  // how many messages at the front of the queue were in flight when a connection ended
	again    bool // these messages are now sent one at a time

	suspect     key
	strikes     int
	needsTest   bool
	asideReason error // why the suspect is to be set aside, or nil
	asideFailed bool  // it could not be set aside

	// failedMessages and failedTopics count the connections that test messages have ended since the far end last
	// accepted a message.
	failedMessages map[key]int
	failedTopics   map[uint64]int

	// finished holds the messages behind a suspect that are delivered but not yet acknowledged to the local broker.
	// They are not sent or counted again.
	finished map[key]bool

	acceptedAt    time.Time // when the far end last accepted a message; zero after a failure that no bad topic explains
	toEvict       int       // how many messages of barred topics must be set aside to make room for a test message
	acceptedTopic []byte
	badTopics     badTopics
	goodTraits    traits // of the messages that the far end has accepted
	badTraits     traits // of the messages that were set aside, unless they are good
}

// inquiry holds the per-connection state of the search for a message that makes the remote broker disconnect.
type inquiry struct {
	testMessage *transfer
	waited      int  // ticks that the suspect has waited for a test message
	mixed       bool // a message with QoS 0 has left, so a DISCONNECT may be about that
}

// key identifies a message of the queue across connections.
type key [2]uint64

func (t *transfer) key() key { return key{t.stamp.Position, uint64(t.ID)} }

// begin prepares a new connection. If any messages are under suspicion, they wait until a ping has shown that the
// connection works.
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

// isolates reports whether t must be the only message in flight.
func (d *doubt) isolates(out *flow, t *transfer) bool {
	return (d.strikes > 0 && d.suspect == t.key()) || d.isLikeBadOne(out, t)
}

// isLikeBadOne reports whether t has the topic or a trait of a message that was set aside.
func (d *doubt) isLikeBadOne(out *flow, t *transfer) bool {
	return d.badTopics.find(t) != nil || out.traitsOf(t)&d.badTraits != 0
}

// holdsBack reports whether t, the next message, must wait for outstanding acknowledgements or for a test message.
func (d *doubt) holdsBack(out *flow, t *transfer) bool {
	return d.isolates(out, t) && d.reasonToSetAside(t, out.now) == nil && (len(out.unanswered) > 0 || d.awaitsTest(out, t))
}

func (d *doubt) awaitsTest(out *flow, t *transfer) bool {
	suspected := d.needsTest && d.suspect == t.key()
	stillWaiting := !out.flowed && out.inquiry.waited < maxTestWait && d.toEvict == 0
	if suspected && stillWaiting {
		return true
	}
	return !d.skipsBadTopics(out.now) && d.badTopics.bar(t, out.now) != nil
}

// skipsBadTopics reports whether messages to bad topics may be set aside without first checking, with a test message,
// that the far end works. The check is unnecessary if the far end has recently accepted a message. It is impossible if
// messages to bad topics fill the window, so that no test message can be fetched.
func (d *doubt) skipsBadTopics(now time.Time) bool {
	return now.Sub(d.acceptedAt) < worksFor || d.toEvict > 0
}

// isCrowded reports whether messages of barred topics fill the window while more messages wait in the queue.
func (d *doubt) isCrowded(out *flow) bool {
	const settled = 4 // ticks after which the window is as full as it can get
	return out.inquiry.waited >= settled && out.link.q.Status().Backlog > len(out.queue) &&
		!slices.ContainsFunc(out.queue, func(t *transfer) bool {
			p := d.badTopics.find(t)
			return !t.done && (p == nil || p.failures < barAfter)
		})
}

// sendTestMessage runs on each tick. If the suspect is waiting for a test message, it sends the later message that the
// far end is most likely to accept.
func (d *doubt) sendTestMessage(out *flow) {
	if out.next == len(out.queue) || !d.awaitsTest(out, out.queue[out.next]) || len(out.unanswered) > 0 || !out.hasRoom() {
		return
	}
	out.inquiry.waited++
	if d.isCrowded(out) {
		d.toEvict = len(out.queue)/4 + 1
		return
	}
	suspect := out.queue[out.next]
	later := slices.DeleteFunc(slices.Clone(out.queue[out.next+1:]), func(t *transfer) bool {
		return t.done || t.ID == out.lent || d.badTopics.bar(t, out.now) != nil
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
	sharedTraits := func(t *transfer) int { return int(out.traitsOf(t) & out.traitsOf(suspect) &^ d.goodTraits) }
	out.inquiry.testMessage = slices.MinFunc(later, func(a, b *transfer) int {
		return cmp.Or(
			d.failedMessages[a.key()]-d.failedMessages[b.key()],
			sharedTraits(a)-sharedTraits(b),
			failures(a)-failures(b),
			topic.Depth(string(a.Topic()))-topic.Depth(string(b.Topic())),
		)
	})
	out.cautious = max(out.cautious, 1)
	out.send(out.inquiry.testMessage)
}

// reasonToSetAside returns the reason to set t aside, or nil if t may be sent.
func (d *doubt) reasonToSetAside(t *transfer, now time.Time) error {
	if d.asideReason != nil && d.suspect == t.key() {
		return d.asideReason
	}
	if !d.skipsBadTopics(now) {
		return nil
	}
	return d.badTopics.bar(t, now)
}

// setAsideFailed allows t to be sent again after an attempt to set it aside has failed.
func (d *doubt) setAsideFailed(t *transfer) {
	d.clearSuspicion()
	d.suspect = t.key()
	d.asideFailed = true
	d.toEvict = 0
	d.badTopics.forget(t)
}

func (d *doubt) clearSuspicion() {
	d.strikes = 0
	d.needsTest = false
	d.asideReason = nil
	d.asideFailed = false
}

// accepted notes that the far end has taken a message.
func (d *doubt) accepted(out *flow, t *transfer) {
	d.acceptedAt = out.now
	d.acceptedTopic = append(d.acceptedTopic[:0], t.Topic()...)
	d.failedMessages = nil
	d.failedTopics = nil
	d.badTopics.forget(t)
	d.goodTraits |= out.traitsOf(t)
	d.badTraits &^= d.goodTraits
}

// passed updates the evidence when t, the first message of the queue, has been dealt with. If t was the suspect, the
// suspicion is cleared.
func (d *doubt) passed(t *transfer) {
	d.messages = max(d.messages-1, 0)
	d.toEvict = max(d.toEvict-1, 0)
	delete(d.finished, t.key())
	if d.suspect == t.key() {
		d.clearSuspicion()
	}
}

// end updates the evidence after a connection has ended with err. It reports whether to reconnect without backing off.
func (d *doubt) end(out *flow, err error) bool {
	d.noteFinished(out)
	if !blamesMessage(err, out.to) || len(out.unanswered) == 0 {
		d.acceptedAt = time.Time{}
		return false
	}
	g, _ := errors.AsType[goodbye](err)
	d.again = d.messages > 0 || qos.BlamesMessage(g.code)
	d.messages = cmp.Or(d.messages, out.next)
	t, named := out.culprit(g)
	if t != nil && !named && !d.isLikeBadOne(out, t) {
		d.acceptedAt = time.Time{}
	}
	switch {
	case t == nil:
		return false
	case t == out.inquiry.testMessage:
		d.testFailed(t)
		return false
	}
	if d.suspect != t.key() {
		d.clearSuspicion()
		d.suspect = t.key()
	}
	d.strikes++
	isLikeBadOne := d.isLikeBadOne(out, t)
	switch {
	case named:
		d.markBad(out, t, fmt.Errorf("it has ended the connection: %w", err))
	case isLikeBadOne && d.skipsBadTopics(time.Now()):
		d.markBad(out, t, fmt.Errorf("it has ended a connection, like an earlier message of its kind: %w", err))
	case out.flowed && (isLikeBadOne || d.strikes >= maxStrikes):
		d.markBad(out, t, fmt.Errorf("it has ended %d connections in a row, while others get through: %w", d.strikes, err))
	default:
		d.needsTest = isLikeBadOne || d.strikes >= maxStrikes-1
		return !d.asideFailed && (d.strikes < maxStrikes || out.inquiry.waited >= maxTestWait)
	}
	return !d.asideFailed
}

func (d *doubt) noteFinished(out *flow) {
	if d.strikes == 0 && out.inquiry.testMessage == nil {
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

// testFailed records that the test message t has ended a connection. The next connection tries the suspect again,
// and the connection after that tries another test message.
func (d *doubt) testFailed(t *transfer) {
	if d.failedMessages == nil || len(d.failedMessages) > 2*maxInflight { // messages may have expired meanwhile
		d.failedMessages = map[key]int{}
		d.failedTopics = map[uint64]int{}
	}
	d.failedMessages[t.key()]++
	d.failedTopics[t.topicKey()]++
	d.needsTest = false
}

// markBad marks the suspect t to be set aside, and counts that against its topic and its traits.
func (d *doubt) markBad(out *flow, t *transfer, why error) {
	d.badTraits |= out.traitsOf(t) &^ d.goodTraits
	d.asideReason = why
	d.needsTest = false
	if string(d.acceptedTopic) != string(t.Topic()) { // or else the topic is not the cause
		d.badTopics.addFailure(t, why, time.Now())
	}
}
