//go:build unix

package stories

import (
	"fmt"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// model is what the standards and the guides say, without a look at the broker's code. This file has the life of
// sessions. claims_test.go says who is entitled to which message, ledger_test.go how a delivery settles such a claim,
// losses_test.go when a drop does, order_test.go which messages come first and which may wait, and outcomes_test.go
// what the broker must report about tracked messages.
type model struct {
	shape    shape
	settings words
	rules    *rules
	quotas   quotas
	diskFull bool

	sessions []*session            // those that exist, and those that have ended in this step
	groups   map[string]*group     // by filter
	retained map[string][]*message // by topic; there are several if any of them may be the one
	filters  []string              // by subscription identifier, from 1
	claims   []*claim
	losses   []*loss
	fates    *fates

	step    int
	began   time.Time // of this step
	line    string
	failure *failure
}

// failure is the first thing that went wrong in a story. Failures with one cause usually have the same kind.
type failure struct{ kind, text string }

type message struct {
	name, from, topic string
	qos               packet.QoS
	retain, will      bool
	inProperties      bool // its bytes are there, and not in the payload
	tracked           bool
	accepted          bool // it is tracked, and the broker has not refused it
	correlation       string
	expiry, size      int
	step              int // in which it was published
	at                time.Time
	expires           period
	replaced          []*message // the retained messages before it
}

// period is when something happens. The broker counts in seconds, and the model sees only whole steps.
type period struct{ from, to time.Time }

func (p period) possibly(t time.Time) bool  { return !p.from.IsZero() && !t.Before(p.from) }
func (p period) certainly(t time.Time) bool { return !p.from.IsZero() && !t.Before(p.to) }

type session struct {
	id           string
	link         *link // nil while the client is away
	subs         map[string]*subscription
	suspended    map[string]*subscription // the subscriptions that the rules deny
	expiry       int
	will         *message
	delay        int
	ends, willAt period
	removed      map[string]*subscription // the subscriptions that it has unsubscribed from in this step
	left         int                      // the step in which its last connection ended
	crashed      int                      // the step in which the node of its connection was killed
	ended        bool
	// meanings has the message of each packet identifier. It is nil unless the session has begun as a durable one.
	meanings map[uint16]string
}

type subscription struct {
	packet.SubOptions
	fetching time.Time  // the last step at which retained messages were on their way to it
	fetchQoS packet.QoS // of the last SUBSCRIBE that has asked for them
	unnamed  bool       // it was made with MQTT 3.1.1, and so has no identifier
}

// group is a shared subscription.
type group struct {
	filter  string
	members []*session
}

func newModel(on shape, settings words, r *rules) *model {
	return &model{
		shape: on, settings: settings, rules: r, groups: map[string]*group{}, retained: map[string][]*message{}, step: 1, began: time.Now(),
		fates: newFates(),
	}
}

func (m *model) fail(kind, format string, args ...any) {
	if m.failure == nil {
		m.failure = &failure{kind, fmt.Sprintf("after %q: ", m.line) + fmt.Sprintf(format, args...)}
	}
}

func (m *model) session(id string) *session {
	if i := slices.IndexFunc(m.sessions, func(s *session) bool { return s.id == id && !s.ended }); i >= 0 {
		return m.sessions[i]
	}
	return nil
}

// identify returns the subscription identifier for a filter.
func (m *model) identify(filter string) uint32 {
	if !slices.Contains(m.filters, filter) {
		m.filters = append(m.filters, filter)
	}
	return uint32(slices.Index(m.filters, filter) + 1)
}

// after returns the end of an interval that has begun in this step.
func (m *model) after(interval int) period {
	return period{m.began.Add(seconds(interval - 1)), time.Now().Add(seconds(interval+1) + time.Second/4)}
}

func (m *model) mayRead(s *session, name string) bool { return !m.rules.denies(s.id, "read", name) }

func plain(filter string) string { return must(topic.ParseFilter(filter)).Filter }

func (m *model) connect(l *link, k *packet.Connect, r *request) {
	willDenied := k.Will != nil && m.rules.denies(l.id, "write", k.Will.Topic)
	if refused := willDenied && !m.rules.filter; refused != r.code.Failed() || !r.answered {
		m.fail("wrong CONNACK", "answered: %v, code: %v", r.answered, r.code)
	}
	if m.failure != nil || r.code.Failed() {
		return
	}
	s := m.session(l.id)
	if s != nil && s.link != nil {
		if !s.link.closed {
			m.fail("no takeover", "%s has two connections [MQTT-3.1.4-3]", l.id)
		}
		m.disconnect(s.link, true)
	}
	if s != nil && !s.ended && k.CleanStart {
		m.end(s)
	}
	if present := s != nil && !s.ended; present != r.present {
		m.fail("wrong Session Present", "got %v, want %v", r.present, present)
	} else if !present {
		s = &session{id: l.id, subs: map[string]*subscription{}, removed: map[string]*subscription{}}
		s.suspended = map[string]*subscription{}
		if k.SessionExpiry > 0 {
			s.meanings = map[uint16]string{}
		}
		m.sessions = append(m.sessions, s)
	}
	if m.failure != nil {
		return
	}
	s.link, s.expiry, s.will, s.ends, s.willAt = l, int(k.SessionExpiry), r.message, period{}, period{} // [MQTT-3.1.3-9]
	if willDenied {
		s.will = nil
	} else if k.Will != nil {
		s.delay = int(k.Will.Delay)
	}
	l.session = s
	l.window = int(k.ReceiveMax)
	l.flying = map[uint16]bool{}
	l.unread = m.step
	l.unreadAt = m.began
	m.revoke(s)
}

func (m *model) disconnect(l *link, withWill bool) {
	s := l.session
	if s == nil || s.link != l {
		return
	}
	s.link = nil
	s.left = m.step
	m.setAside(s)
	m.interrupt(s)
	if !withWill { // [MQTT-3.1.2-10]
		s.will = nil
	}
	if s.expiry == 0 {
		m.end(s)
		return
	}
	s.ends, s.willAt = m.after(s.expiry), m.after(s.delay)
	if s.delay == 0 {
		m.publishWill(s)
	}
}

func (m *model) end(s *session) {
	s.ended = true
	m.publishWill(s)             // [MQTT-3.1.2-8]
	for _, c := range m.claims { // a will of this step may have come too late
		only := c.session == s || (c.group != nil && slices.Equal(c.group.members, []*session{s}))
		c.optional = c.optional || (only && c.will && c.step == m.step)
	}
	for filter := range s.subs {
		m.leaveGroup(s, filter)
	}
}

func (m *model) publishWill(s *session) {
	will := s.will
	s.will = nil
	s.willAt = (period{})
	if will != nil {
		if !m.rules.denies(s.id, "write", will.topic) {
			m.publish(will, false)
		}
	}
}

// uncertainFor returns how long it takes until the model knows which sessions have ended and which wills were due.
func (m *model) uncertainFor() (d time.Duration) {
	for _, s := range m.sessions {
		for _, p := range []period{s.ends, s.willAt} {
			if !s.ended && p.possibly(time.Now()) {
				d = max(d, time.Until(p.to))
			}
		}
	}
	return d
}

// elapse ends the sessions and publishes the wills that are due.
func (m *model) elapse() {
	for _, s := range m.sessions {
		if s.willAt.certainly(time.Now()) || s.ends.certainly(time.Now()) {
			m.publishWill(s)
		}
	}
	for _, s := range m.sessions {
		if !s.ended && s.ends.certainly(time.Now()) {
			m.end(s)
		}
	}
}

// restart is the end of some connections, and of their broker.
func (m *model) restart(cut []*link, killed bool) {
	m.fates.restarts = true
	m.fates.killed = m.fates.killed || killed
	for _, l := range cut { // a will may reach clients whose connections end a moment later
		if s := l.session; s.expiry == 0 || s.delay == 0 {
			m.publishWill(s)
		}
	}
	for _, l := range cut {
		m.disconnect(l, true)
		if killed && m.shape == inCluster {
			l.session.crashed = m.step
		}
	}
	for _, s := range m.sessions {
		if m.shape == inMemory && !s.ended {
			m.end(s)
		} else if killed {
			m.fetchAgain(s, m.began.Add(-unsynced))
		}
	}
	if m.shape == inMemory {
		clear(m.retained)
	}
	for name, all := range m.retained { // no client was told that a QoS 0 message is stored
		for i := len(all) - 1; killed && i >= 0; i-- {
			if x := all[i]; x.qos == 0 && !x.will && m.mayBeUnsaved(x.at) {
				older := slices.DeleteFunc(slices.Clone(x.replaced), func(old *message) bool { return slices.Contains(all, old) })
				all = append(older, all...)
				i += len(older)
			}
		}
		m.retained[name] = all
	}
	m.forget(killed)
}

// changeRules applies new access rules to connected clients. The others follow when they return, see authorization.md.
func (m *model) changeRules() {
	for _, s := range m.sessions {
		if s.link != nil {
			m.revoke(s)
		}
	}
	for _, c := range m.claims { // a retained message is not queued, so it is no loss if it is left out
		c.optional = c.optional || (c.retained && c.state == waiting && len(m.receivers(c)) == 0)
	}
}

// revoke suspends the subscriptions that the rules deny, and resumes the others without their retained messages.
func (m *model) revoke(s *session) {
	for filter, sub := range s.subs {
		if !m.rules.filter && !m.mayRead(s, plain(filter)) {
			m.unsubscribe(s, filter, 0)
			s.suspended[filter] = sub
		}
	}
	for filter, sub := range s.suspended {
		if m.mayRead(s, plain(filter)) {
			m.subscribe(s, filter, sub.SubOptions&^(3<<packet.RetainHandlingShift)|2<<packet.RetainHandlingShift)
			s.subs[filter].unnamed = sub.unnamed
		}
	}
}
