//go:build unix

package stories

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// model is what the standards and the guides say, without a look at the broker's code. This file says who is entitled
// to which message. ledger_test.go says how the broker may settle these claims.
type model struct {
	shape    shape
	settings words
	rules    *rules
	diskFull bool

	sessions []*session            // those that exist, and those that have ended in this step
	groups   map[string]*group     // by filter
	retained map[string][]*message // by topic; there are several if any of them may be the one
	filters  []string              // by subscription identifier, from 1
	claims   []*claim
	losses   []*loss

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
	expiry       int
	will         *message
	delay        int
	ends, willAt period
	removed      map[string]packet.SubOptions // the subscriptions that it has unsubscribed from in this step
	left         int                          // the step in which its last connection ended
	ended        bool
}

type subscription struct {
	packet.SubOptions
	fetching time.Time // the last step at which retained messages were on their way to it
}

// group is a shared subscription. It exists as long as it has members.
type group struct {
	filter  string
	members []*session
}

func newModel(on shape, settings words, r *rules) *model {
	return &model{
		shape: on, settings: settings, rules: r, groups: map[string]*group{}, retained: map[string][]*message{}, step: 1, began: time.Now(),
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
	if denied := k.Will != nil && m.rules.denies(l.id, "write", k.Will.Topic); denied != r.code.Failed() || !r.answered {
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
		s = &session{id: l.id, subs: map[string]*subscription{}, removed: map[string]packet.SubOptions{}}
		m.sessions = append(m.sessions, s)
	}
	if m.failure != nil {
		return
	}
	s.link, s.expiry, s.will, s.ends, s.willAt = l, int(k.SessionExpiry), r.message, period{}, period{} // [MQTT-3.1.3-9]
	if k.Will != nil {
		s.delay = int(k.Will.Delay)
	}
	l.session, l.window, l.flying = s, int(k.ReceiveMax), map[uint16]bool{}
	m.revoke(s)
}

func (m *model) disconnect(l *link, withWill bool) {
	s := l.session
	if s == nil || s.link != l {
		return
	}
	s.link, s.left = nil, m.step
	m.interrupt(s)
	if !withWill { // [MQTT-3.1.2-10]
		s.will = nil
	}
	if s.expiry == 0 {
		m.end(s)
		return
	}
	if s.ends, s.willAt = m.after(s.expiry), m.after(s.delay); s.delay == 0 {
		m.publishWill(s)
	}
}

func (m *model) end(s *session) {
	s.ended = true
	m.publishWill(s)             // [MQTT-3.1.2-8]
	for _, c := range m.claims { // a will of this step may have come too late
		c.optional = c.optional || c.will && c.step == m.step && (c.session == s || c.concerns(s) && c.group != nil && len(c.group.members) == 1)
	}
	for filter := range s.subs {
		m.leaveGroup(s, filter)
	}
}

func (m *model) publishWill(s *session) {
	will := s.will
	if s.will, s.willAt = nil, (period{}); will != nil {
		if denied := m.rules.denies(s.id, "write", will.topic); !denied || m.shape == inCluster { // see the limits in cluster.md
			m.publish(will, denied)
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
	for _, l := range cut { // a will may reach clients whose connections end a moment later
		if s := l.session; s.expiry == 0 || s.delay == 0 {
			m.publishWill(s)
		}
	}
	for _, l := range cut {
		m.disconnect(l, true)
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
	for name, all := range m.retained { // nobody was told that a QoS 0 message is stored
		if last := all[len(all)-1]; killed && last.qos == 0 && !last.will && m.began.Sub(last.at) < unsynced {
			m.retained[name] = append(slices.Clone(last.replaced), all...)
		}
	}
	m.forget(killed)
}

// request handles the packets of one write.
func (m *model) request(l *link, all []*request) {
	s := l.session
	for _, r := range all {
		switch w := r.words; {
		case w[0] == "pub":
			m.accept(l, r)
		case !r.answered:
			m.fail("no answer", "%s has no answer to %v", l.id, w)
		case w[0] == "unsub":
			if sub := s.subs[w[1]]; sub != nil {
				s.removed[w[1]] = sub.SubOptions
			}
			m.unsubscribe(s, w[1], m.step)
		case !m.rules.filter && !m.mayRead(s, plain(w[1])):
			if !r.code.Failed() {
				m.fail("wrong SUBACK", "%s may subscribe to %s", l.id, w[1])
			}
		case r.code != packet.Reason(w.number("qos")):
			m.fail("wrong SUBACK", "%s gets %v for %v", l.id, r.code, w)
		default:
			m.subscribe(s, w[1], subOptions(l, w))
		}
	}
}

// accept judges the broker's answer to a PUBLISH.
func (m *model) accept(l *link, r *request) {
	x := r.message
	refused := r.code.Failed() || !r.answered
	if m.rules.denies(l.id, "write", x.topic) {
		if x.qos > 0 && l.version == packet.V5 && r.code != packet.NotAuthorized {
			m.fail("wrong PUBACK", "%s gets %v for %s, which it may not publish", l.id, r.code, x.name)
		}
		return
	}
	first := len(m.claims)
	if m.publish(x, refused); !refused {
		return
	}
	mine, full := m.claims[first:], false
	for _, c := range mine {
		c.refused = true
	}
	for _, c := range mine {
		full = full || m.settings.text("policy") == "refuse" && slices.ContainsFunc(m.sessions, func(s *session) bool {
			return s.link == nil && m.overflows(s, c, time.Now())
		})
	}
	if !full && !(m.diskFull && (x.retain || len(mine) > 0 || x.qos == 2 && l.session.expiry > 0)) {
		m.fail("refused without a reason", "%s is refused with %v, but no queue and no disk is full", x.name, r.code)
	}
	if !r.answered { // that is how 3.1.1 refuses
		m.disconnect(l, true)
	}
}

// publish gives a claim to each session and each group that is entitled to a message. A doubtful message may or may not
// have been published.
func (m *model) publish(x *message, doubtful bool) {
	if x.step, x.at = m.step, time.Now(); x.expiry > 0 {
		x.expires = m.after(x.expiry)
	}
	for _, s := range m.sessions {
		m.entitle(s, x, doubtful)
	}
	for _, filter := range slices.Sorted(maps.Keys(m.groups)) {
		if g := m.groups[filter]; topic.Match(plain(filter), x.topic) {
			durable := slices.ContainsFunc(g.members, func(s *session) bool { return s.expiry > 0 })
			m.add(&claim{message: x, group: g, optional: doubtful || len(m.readers(g, x)) == 0, volatile: !durable})
		}
	}
	if x.retain {
		m.retain(x, doubtful)
	}
}

// entitle gives a session one claim for all its subscriptions that match a message [MQTT-3.3.4-2].
func (m *model) entitle(s *session, x *message, doubtful bool) {
	c := &claim{message: x, session: s, levels: []packet.QoS{0}, optional: true}
	for filter, sub := range s.subs {
		if own := sub.NoLocal() && x.from == s.id; matches(filter, x) && (!own || x.will) { // [MQTT-3.8.3-3]
			c.filters, c.optional = append(c.filters, filter), c.optional && own
			c.levels[0] = max(c.levels[0], min(x.qos, sub.QoS()))
		}
	}
	for filter, o := range s.removed { // an UNSUBSCRIBE takes effect by the time of its UNSUBACK
		if matches(filter, x) {
			c.levels = append(c.levels, min(x.qos, o.QoS()))
		}
	}
	away, leaving, readable := s.link == nil && s.left != m.step, s.left == m.step, m.mayRead(s, x.topic)
	switch {
	case len(c.filters) == 0 && len(c.levels) == 1:
	case away && c.levels[0] == 0 && !m.settings.has("qos0"):
	case !readable && m.rules.filter: // without the filter, its subscription is revoked when it returns
	default:
		c.optional = c.optional || doubtful || !readable || s.ended || leaving && c.levels[0] == 0
		m.add(c)
	}
}

func matches(filter string, x *message) bool {
	return !strings.HasPrefix(filter, "$share/") && topic.Match(filter, x.topic)
}

// readers returns the members of a group that may read a message.
func (m *model) readers(g *group, x *message) []*session {
	return slices.DeleteFunc(slices.Clone(g.members), func(s *session) bool { return !m.mayRead(s, x.topic) })
}

func (m *model) retain(x *message, doubtful bool) {
	if x.replaced = m.retained[x.topic]; len(x.replaced) == 0 {
		x.replaced = []*message{{name: "empty"}}
	}
	m.retained[x.topic] = []*message{x} // [MQTT-3.3.1-5]
	for _, old := range x.replaced {
		if doubtful || x.will && old.will && old.step == m.step { // wills of one step have no order
			m.retained[x.topic] = slices.Insert(m.retained[x.topic], 0, old)
		}
	}
	// A subscription that has not got all its retained messages may get the new one in place of the old one.
	for _, c := range m.claims {
		c.optional = c.optional || c.retained && c.topic == x.topic && c.state == waiting
	}
	for _, s := range m.sessions {
		for filter, sub := range s.subs {
			if !sub.fetching.Before(m.began) && topic.Match(filter, x.topic) {
				m.offer(s, filter, x, true)
			}
		}
	}
}

func (m *model) subscribe(s *session, filter string, o packet.SubOptions) {
	sub, replaced := s.subs[filter]
	if !replaced {
		sub = new(subscription)
	}
	s.subs[filter] = sub
	before := sub.SubOptions
	if sub.SubOptions = o; strings.HasPrefix(filter, "$share/") {
		m.joinGroup(s, filter, before.QoS(), replaced)
		return
	}
	fetches := o.RetainHandling() == 0 || o.RetainHandling() == 1 && !replaced // [MQTT-3.3.1-9], [MQTT-3.3.1-10]
	// Replacing a subscription loses nothing [MQTT-3.8.4-4]. What waits may come with the old or the new QoS.
	for _, c := range m.claims {
		if c.session == s && c.state == waiting && slices.Contains(c.filters, filter) {
			c.levels = append(c.levels, min(c.qos, o.QoS()))
			c.optional = c.optional || c.retained && fetches
		}
	}
	if fetches {
		sub.fetching = time.Now()
		m.fetch(s, filter, false)
	}
}

// fetch gives a subscription its claims to retained messages.
func (m *model) fetch(s *session, filter string, optional bool) {
	for _, name := range slices.Sorted(maps.Keys(m.retained)) {
		for _, x := range m.retained[name] {
			if topic.Match(filter, name) {
				m.offer(s, filter, x, optional || len(m.retained[name]) > 1)
			}
		}
	}
}

func (m *model) offer(s *session, filter string, x *message, optional bool) {
	if x.name != "empty" { // [MQTT-3.3.1-7]
		m.add(&claim{
			message: x, session: s, retained: true, filters: []string{filter}, levels: []packet.QoS{min(x.qos, s.subs[filter].QoS())},
			optional: optional || !m.mayRead(s, x.topic),
		})
	}
}

// fetchAgain allows retained messages to come twice if their subscription was interrupted, see durability.md.
func (m *model) fetchAgain(s *session, since time.Time) {
	for filter, sub := range s.subs {
		if !sub.fetching.Before(since) {
			sub.fetching = time.Now()
			m.fetch(s, filter, true)
		}
	}
}

func (m *model) joinGroup(s *session, filter string, before packet.QoS, replaced bool) {
	if m.groups[filter] == nil {
		m.groups[filter] = &group{filter: filter}
	}
	g := m.groups[filter]
	if !replaced {
		g.members = append(g.members, s)
	}
	for _, c := range m.claims {
		if c.group == g && replaced {
			c.levels = append(c.levels, min(c.qos, before))
		}
	}
}

func (m *model) leaveGroup(s *session, filter string) {
	g := m.groups[filter]
	if g == nil || !slices.Contains(g.members, s) {
		return
	}
	if g.members = slices.DeleteFunc(g.members, func(x *session) bool { return x == s }); len(g.members) == 0 {
		delete(m.groups, filter)
	}
	for _, c := range m.claims {
		if c.group == g {
			c.levels = append(c.levels, min(c.qos, s.subs[filter].QoS()))
			c.former = append(c.former, s)
		}
	}
}

// unsubscribe removes a subscription. The messages that came for it from the given step on need not be delivered.
func (m *model) unsubscribe(s *session, filter string, since int) {
	if s.subs[filter] == nil {
		return
	}
	m.leaveGroup(s, filter)
	delete(s.subs, filter)
	for _, c := range m.claims { // [MQTT-3.10.4-2]
		if c.session == s && c.state == waiting && slices.Contains(c.filters, filter) && (c.retained || c.message.step >= since) {
			c.filters = slices.DeleteFunc(c.filters, func(f string) bool { return f == filter })
			c.optional, c.levels = c.optional || len(c.filters) == 0, append(c.levels, 0, min(c.qos, 1))
		}
	}
}

// changeRules applies new access rules to connected clients. The others follow when they return, see authorization.md.
func (m *model) changeRules() {
	for _, s := range m.sessions {
		if s.link != nil {
			m.revoke(s)
		}
	}
	for _, c := range m.claims { // a retained message is not queued, so it is no loss if it is left out
		c.optional = c.optional || c.retained && c.state == waiting && len(m.receivers(c)) == 0
	}
}

func (m *model) revoke(s *session) {
	if s.will != nil && m.rules.denies(s.id, "write", s.will.topic) {
		s.will = nil
	}
	for filter := range s.subs {
		if !m.rules.filter && !m.mayRead(s, plain(filter)) {
			m.unsubscribe(s, filter, 0)
		}
	}
}
