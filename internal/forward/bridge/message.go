package bridge

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// route returns the rule that matches a topic, or nil, and the corresponding topic on the other side. excepted reports
// whether the topic is excluded from forwarding.
func (l *Link) route(d Direction, name string) (r *Rule, other string, excepted bool) {
	if l.leaf != nil && d == Out { // also what has waited for a former filter
		return new(Rule), l.leaf.Prefix + name, false
	}
	r, other = route(l.rules[d], d, name)
	local := name
	if d == In {
		local = other
	}
	return r, other, name == l.stateTopic || (local != "" && matchesAny(l.Except, local))
}

func (l *Link) preview(m *forward.Message) (string, error) {
	r, name, excepted := l.route(Out, m.Topic)
	if r == nil || excepted {
		return "", nil
	}
	return fmt.Sprintf("PUBLISH to %s with QoS %d: %s", name, min(max(m.QoS, 1), valueOr(r.QoS, 2)), m.Payload), nil
}

func (t *transfer) message() forward.Message {
	return forward.Packet{Packet: t.Publish, Stamp: t.stamp}.Message()
}

// send forwards t, unless it must be skipped, dropped or set aside. In these cases t is marked as done, or is postponed
// if setting it aside fails.
func (f *flow) send(t *transfer) {
	l := f.link
	m := t.message()
	r, name, excepted := l.route(f.direction, m.Topic)
	isAdmitted := true
	switch {
	case !m.Retain || r == nil || excepted:
	case f.direction == In:
		isAdmitted = !l.repeatsLiveMessage(t.Publish) && f.admitRetained(t, &m, name)
	default:
		isAdmitted = !f.isOutdatedCopy(t, &m, name)
		f.repeatRemoval(&m, name)
	}
	switch {
	case excepted:
		f.giveUp(t)
	case !isAdmitted:
		t.done = true
		l.q.Discarded(forward.NeedlessCopy)
	case r == nil && !slices.ContainsFunc(l.rules[Out], func(r Rule) bool { return topic.Match(r.Local, m.Topic) }):
		f.refuse(t, NoFilter, forward.ErrUnmatched)
	case r == nil:
		f.refuse(t, NoFilter, errors.New("no rule of the bridge gives it a topic on the other side; `except` discards such messages"))
	case f.direction == Out && l.doubt.reasonToSetAside(t, f.now) != nil:
		f.report() // it ends a series of rejections
		f.setAside(t, l.doubt.reasonToSetAside(t, f.now))
		if !t.done {
			l.doubt.setAsideFailed(t)
		}
	case l.q.Outdated(&m, t.arrived) == Expired.String():
		f.drop(t, Expired)
	case l.q.Outdated(&m, t.arrived) != "", r.MaxAge > 0 && f.now.Sub(m.Time) > r.MaxAge, f.missedAtQoS0(r, &m):
		f.drop(t, TooOld)
	default:
		f.cross(t, &m, name, min(t.QoS(), valueOr(r.QoS, 2), f.to.maxQoS))
	}
}

// missedAtQoS0 reports whether m should be skipped because its rule has QoS 0 and m was queued before this connection
// began. It returns false for a message that the receiver will retain.
func (f *flow) missedAtQoS0(r *Rule, m *forward.Message) bool {
	if valueOr(r.QoS, 1) != 0 || (m.Retain && f.to.retains) {
		return false
	}
	return m.Mark.Millis != 0 && m.Mark.Millis < f.began.UnixMilli()
}

// cross sends a message to the receiver under the topic name, unless it exceeds the receiver's limits or is in a loop.
func (f *flow) cross(t *transfer, m *forward.Message, name string, qos packet.QoS) {
	l := f.link
	to := f.to
	var sum uint64
	if l.leaf == nil {
		sum = digest(m.Payload)
	}
	if f.direction == In && f.echoing {
		isEcho := l.echoes.isEcho(t, echoOf(m.Topic, sum))
		if isEcho {
			t.done = true
			return
		}
	}
	added := 0
	looping := false
	if t.returns { // it becomes a local message again
		m.User = slices.DeleteFunc(m.User, isMark)
	} else {
		added, looping = f.properties(m, name, sum)
	}
	o := packet.PublishOpts{
		QoS: qos, Retain: m.Retain && to.retains, Dup: t.Dup() && qos > 0, ID: t.ID,
		Expiry: m.Expiry - min(m.Expiry, uint32(f.now.Sub(t.arrived)/time.Second)),
	}
	m.Topic = name
	size := packet.SizeMessage(&m.Message, to.version, o)
	if size > to.maxPacket { // it may fit as it came
		m.User = m.User[:len(m.User)-added]
		size = packet.SizeMessage(&m.Message, to.version, o)
	}
	switch {
	case looping:
		f.drop(t, Loop)
	case len(m.Payload) > to.maxPayload || size > to.maxPacket:
		f.refuse(t, TooLarge, fmt.Errorf("its %d bytes are too many for %s", len(m.Payload), to.name))
	case topic.CheckName(name) != nil || topic.Depth(name) > to.maxLevels:
		f.refuse(t, Invalid, fmt.Errorf("%s does not accept the topic %.200q", to.name, name))
	default:
		to.unsent = packet.AppendMessage(to.unsent, &m.Message, to.version, o)
		f.onSent(t, qos)
		if f.direction == Out && f.echoing {
			if back, _ := route(l.rules[In], In, name); back != nil {
				h := echoOf(name, sum)
				if o.Dup && qos == packet.ExactlyOnce { // both attempts together cause one echo
					l.echoes.takeOverdue(h)
				}
				l.echoes.expect(h)
			}
		}
	}
}

// properties adds the loop mark and the original time to the user properties of m, where needed. name is the topic at
// the receiver, and sum the payload's digest. It returns how many properties it added, and whether m is in a loop.
func (f *flow) properties(m *forward.Message, name string, sum uint64) (added int, looping bool) {
	l := f.link
	add := func(key, value string) {
		m.User = append(m.User, packet.UserProperty{Key: key, Value: value})
		added++
	}
	here := mark(sum, m.Topic, f.from.brokerID)
	waited := f.now.Sub(m.Time) > time.Second
	if l.LoopMarks {
		if f.direction == Out && m.Retain && (m.Client == "" || m.Client == l.sessionID()) { // a copy starts a new journey
			m.User = slices.DeleteFunc(m.User, isMark)
		}
		looping = isLooping(m.User, here, mark(sum, name, f.to.brokerID))
		add(viaProperty, strconv.FormatUint(here, 16))
	}
	if waited && !slices.ContainsFunc(m.User, func(u packet.UserProperty) bool { return u.Key == forward.TimeProperty }) {
		add(forward.TimeProperty, strconv.FormatInt(m.Time.UnixMilli(), 10))
	}
	unmarked := !l.LoopMarks || min(f.from.version, f.to.version) < packet.V5
	if unmarked && !waited && l.leaf == nil && f.repeats.suspicious(here, f.now) {
		trouble := l.q.Trouble(fault.New(
			fmt.Sprintf("probably a loop: the same message to %.200q has crossed %d times in %v", m.Topic, maxRepeats, loopWindow),
			"if the bridges form a ring, open it, or use MQTT 5.0 with loop marks on all of them"))
		if dueForLog(&f.loggedLoop) {
			l.q.Log.Warn(trouble.What, "hint", trouble.Hint)
		}
	}
	return added, looping
}

// refuse handles a message that the receiver will never accept. A message from the outgoing queue is set aside.
// Incoming messages and messages with QoS 0 are dropped.
func (f *flow) refuse(t *transfer, why Reason, err error) {
	if f.direction == In || t.QoS() == 0 {
		f.drop(t, why)
		return
	}
	if f.link.leaf != nil { // it sends all topics by default, so a long run of refusals is no sign of a wrong setting
		f.link.q.EndStreak()
	}
	f.setAside(t, err)
}

func (f *flow) setAside(t *transfer, why error) {
	if err := f.reject(new(t.message()), why); err != nil {
		f.postpone(t, err)
	} else {
		f.giveUp(t)
	}
}

// giveUp finishes a message that has not crossed.
func (f *flow) giveUp(t *transfer) {
	t.done = true
	t.isRefused = f.direction == Out && t.stamp.ID != outcome.ID{} && !t.isQoS2Resend()
}

func (f *flow) drop(t *transfer, why Reason) {
	f.giveUp(t)
	f.count(func(s *FlowStatus) { s.Dropped[why]++ })
	if f.direction == Out {
		f.link.q.TraceDrop(string(t.Topic()), t.Payload(), why.String())
	} else if why == NoFilter {
		f.link.checkPrefix(string(t.Topic()))
	}
	if why == Loop { // it is how a ring works
		f.link.q.Discarded(why.String())
	} else {
		f.link.q.Dropped(why.String(), string(t.Topic()))
	}
}
