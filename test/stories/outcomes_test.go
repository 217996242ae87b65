//go:build unix

package stories

import (
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/packet"
)

// With the setting track, a rule tracks some topics. After each step, the model compares the broker's outcomes with
// the claims, and with what the clients have received and answered.

var trackedTopics = []string{"t/1", latestTopic}

const latestTopic = "u"

// rejection is the reason code of a client that rejects its messages.
const rejection = packet.ImplementationSpecificError

// fates is what the model knows about tracked messages.
type fates struct {
	messages map[string]*message // by labelOf
	ids      map[*message]string // once the broker has listed them
	receipts map[recipient]*receipt
	inFlight map[flight]*receipt
	dropped  map[string]bool            // the reasons of all counted drops
	final    map[rowKey]outcome.Outcome // the closed rows that were listed or published
	heard    map[rowKey]bool            // they were published, or a restart may have hidden that
	latest   *message                   // the last one on latestTopic
	killed   bool
	overrun  bool // the limit of a queue has cost the auditor outcomes
	restarts bool // in this step
}

type recipient struct{ name, client string }

type rowKey struct{ id, client string }

type flight struct {
	client string
	id     uint16
}

// receipt is what a client has done with all copies of a message.
type receipt struct {
	link         *link // of the latest copy
	atMostOnce   bool  // a copy came with QoS 0
	acknowledged bool
	rejected     bool
	answeredIn   int // the first step in which it has answered on the connection that brought the copy
}

func newFates() *fates {
	return &fates{
		messages: map[string]*message{}, ids: map[*message]string{}, receipts: map[recipient]*receipt{}, inFlight: map[flight]*receipt{},
		dropped: map[string]bool{}, final: map[rowKey]outcome.Outcome{}, heard: map[rowKey]bool{},
	}
}

// labelOf returns what tells the outcomes of one message from those of others. It is "" for a QoS 0 message from an
// MQTT 3.1.1 client.
func labelOf(sender, correlation string, packetID int) string {
	if correlation == "" && packetID != 0 {
		return fmt.Sprint(sender, packetID)
	}
	return correlation
}

// track prepares a message that a client is about to publish.
func (m *model) track(l *link, r *request, number int) {
	x := r.message
	x.tracked = m.settings.has("track") && slices.Contains(trackedTopics, x.topic)
	if x.topic == latestTopic {
		m.fates.latest = x
	}
	switch {
	case x.tracked && l.version == packet.V5:
		x.correlation = fmt.Sprint("m", number)
		m.fates.messages[x.correlation] = x
	case x.tracked && x.qos > 0:
		m.fates.messages[labelOf(l.id, "", int(r.id))] = x
	}
}

// allowReplacement lets the broker drop the waiting messages on latestTopic, except the last.
func (m *model) allowReplacement() {
	for _, c := range m.claims {
		isEarlier := c.tracked && c.topic == latestTopic && c.message != m.fates.latest
		c.optional = c.optional || (m.settings.has("latest") && isEarlier && c.state == waiting)
	}
}

// checkReplaced fails if a message was replaced for a client that has no outcome of another message on its topic.
func (m *model) checkReplaced(o outcome.Outcome, listed []outcome.Outcome) {
	isOther := func(x outcome.Outcome) bool {
		return x.Topic == o.Topic && x.Client == o.Client && x.ID != o.ID && x.Reason != "replaced" && !x.Published.Before(o.Published)
	}
	isShared := slices.ContainsFunc(m.claims, func(c *claim) bool { return c.group != nil && c.topic == o.Topic }) // its row may move
	if !m.settings.has("latest") || o.Topic != latestTopic || (!isShared && !slices.ContainsFunc(listed, isOther)) {
		m.fail("replaced by nothing", "%+v", o)
	}
}

// noteFates records the events of a step.
func (m *model) noteFates(events []event) {
	f := m.fates
	for _, e := range events {
		switch e.kind {
		case dropped:
			f.dropped[e.why.String()] = true
			f.overrun = f.overrun || strings.HasPrefix(e.topic, outcome.Prefix)
		case received:
			who := recipient{e.name, e.link.id}
			if f.receipts[who] == nil {
				f.receipts[who] = new(receipt)
			}
			r := f.receipts[who]
			r.link = e.link
			r.atMostOnce = r.atMostOnce || e.publish.QoS() == 0
			f.inFlight[flight{e.link.id, e.publish.ID}] = r
		case acknowledged:
			if r := f.inFlight[flight{e.link.id, e.ack.ID}]; r != nil && e.ack.Kind != packet.PUBCOMP {
				r.rejected = r.rejected || e.ack.Code.Failed()
				r.acknowledged = r.acknowledged || !e.ack.Code.Failed()
				if r.answeredIn == 0 && r.link == e.link && !e.link.closed && !e.link.stalls {
					r.answeredIn = m.step
				}
			}
		}
	}
}

// barDropped keeps the messages of groups from members whose outcome says that they will never get them.
func (m *model) barDropped(listed []outcome.Outcome) {
	for _, o := range listed {
		s := m.session(o.Client)
		if s == nil || o.State != "dropped" || o.Uncertain {
			continue
		}
		x := m.fates.messages[labelOf(o.Sender, o.Correlation, o.PacketID)]
		for _, c := range m.claims {
			if c.message == x && c.group != nil && !slices.Contains(c.barred, s) {
				c.barred = append(c.barred, s)
			}
		}
	}
}

// noteFinal fails if a recipient has had another outcome. It reports whether the outcome is new.
func (m *model) noteFinal(o outcome.Outcome) (isNew bool) {
	key := rowKey{o.ID, o.Client}
	before, closed := m.fates.final[key]
	if closed && !reflect.DeepEqual(before, o) {
		m.fail("outcome changed", "%+v has become %+v", before, o)
	}
	if o.State != "waiting" {
		m.fates.final[key] = o
	}
	return !closed
}

// checkOutcomes checks the listed rows at the end of a step, and the outcomes that were published in it.
func (m *model) checkOutcomes(listed, published []outcome.Outcome) {
	f := m.fates
	rows := map[*message][]outcome.Outcome{}
	exists := map[rowKey]bool{}
	for _, o := range listed {
		key := rowKey{o.ID, o.Client}
		exists[key] = true
		f.heard[key] = f.heard[key] || (f.restarts && o.State != "waiting")
		isNew := m.noteFinal(o)
		if isNew && o.Reason == "replaced" {
			m.checkReplaced(o, listed)
		}
		if x := m.messageOf(o); x != nil {
			rows[x] = append(rows[x], o)
			if why := m.disproves(x, o, isNew); why != "" {
				m.fail("outcome "+strings.TrimSpace(o.State+" "+o.Reason)+" "+why, "%s: %+v", x.name, o)
			}
		}
	}
	for _, o := range published {
		m.noteFinal(o)
		f.heard[rowKey{o.ID, o.Client}] = true
	}
	if f.restarts && m.shape == inMemory {
		m.fates = newFates()
		return
	}
	f.restarts = false
	for key, o := range f.final {
		if !exists[key] {
			m.fail("outcome not listed", "%+v", o)
		}
	}
	m.checkRowsExist(rows)
}

// messageOf returns the message of an outcome, or nil if the model cannot tell what became of it.
func (m *model) messageOf(o outcome.Outcome) *message {
	label := labelOf(o.Sender, o.Correlation, o.PacketID)
	x := m.fates.messages[label]
	switch {
	case label == "":
		return nil
	case x == nil || x.from != o.Sender || x.topic != o.Topic:
		m.fail("outcome without a message", "%+v", o)
		return nil
	case m.fates.ids[x] != "" && m.fates.ids[x] != o.ID:
		m.fail("message tracked twice", "%s has the IDs %s and %s", x.name, m.fates.ids[x], o.ID)
	}
	m.fates.ids[x] = o.ID
	if x.name == "empty" { // clients cannot tell these apart
		return nil
	}
	return x
}

// checkRowsExist fails unless each accepted message is listed, with a row for each claim and each receipt.
func (m *model) checkRowsExist(rows map[*message][]outcome.Outcome) {
	for _, x := range m.fates.messages {
		if x.accepted && m.fates.ids[x] == "" {
			m.fail("message not tracked", "%s was accepted, and has no outcome", x.name)
		}
	}
	for _, c := range m.claims {
		isFor := func(o outcome.Outcome) bool {
			return c.concernsClient(o.Client) || (c.group != nil && o.Client == "" && o.State == "dropped")
		}
		mayWait := c.retained && c.to == nil // its row opens when its turn comes
		if rows[c.message] != nil && !c.optional && !mayWait && !slices.ContainsFunc(rows[c.message], isFor) {
			m.fail(c.sort()+" without an outcome", "%v has none among %+v", c, rows[c.message])
		}
	}
}

// disproves returns why an outcome is not true, or "". isNew means that the row has not closed in an earlier step.
func (m *model) disproves(x *message, o outcome.Outcome, isNew bool) string {
	r := m.fates.receipts[recipient{x.name, o.Client}]
	hasClaim := func(is func(*claim) bool) bool {
		return slices.ContainsFunc(m.claims, func(c *claim) bool { return c.message == x && c.concernsClient(o.Client) && is(c) })
	}
	switch o.State {
	case "waiting":
		if r != nil && r.answeredIn != 0 && !hasClaim(func(c *claim) bool { return c.group != nil && c.repeat }) {
			return "after the answer"
		}
		answerMayBeUnread := r != nil && r.link.stalls // the broker stops reading a client that does not read
		if !answerMayBeUnread && !hasClaim(func(c *claim) bool { return c.state <= sent }) {
			return "without a claim"
		}
	case "acknowledged":
		if r == nil || !r.acknowledged {
			return "without an acknowledgement"
		}
	case "rejected":
		if r == nil || !r.rejected || o.Code != int(rejection) {
			return "without that rejection"
		}
	case "sent":
		if (r == nil || !r.atMostOnce) && !m.mayHaveMissed(o.Client) && isNew {
			return "but not received"
		}
	case "unmatched":
		isEntitled := func(c *claim) bool { return c.message == x && !c.optional && !c.retained }
		if o.Client != "" || slices.ContainsFunc(m.claims, isEntitled) || (o.Retained && !x.retain) {
			return "despite a claim"
		}
	case "dropped":
		return m.disprovesDrop(x, o, r, isNew)
	}
	return ""
}

// mayHaveMissed reports whether a client may not have read all that was sent to it in this step.
func (m *model) mayHaveMissed(id string) bool {
	return slices.ContainsFunc(m.sessions, func(s *session) bool {
		return s.id == id && (s.left == m.step || (s.link != nil && s.link.stalls))
	})
}

func (m *model) disprovesDrop(x *message, o outcome.Outcome, r *receipt, isNew bool) string {
	mayDropInFlight := m.shape == inCluster || x.retain // a retained message may also come again
	switch {
	case r != nil && !o.Uncertain:
		return "but received"
	case !isNew:
	case r != nil && r.answeredIn != 0 && !mayDropInFlight:
		return "despite the answer"
	case o.Reason == "expired" && !x.expires.possibly(o.Time):
		return "too early"
	case o.Reason == "broker failed":
		if !m.fates.killed || !o.Uncertain {
			return "without a crash"
		}
	case o.Reason == "offline":
		mustQueue := func(c *claim) bool {
			return c.message == x && c.session != nil && c.session.id == o.Client && !c.optional && !slices.Contains(c.levels, 0)
		}
		if !x.retain && slices.ContainsFunc(m.claims, func(c *claim) bool { return mustQueue(c) && !m.mayBeLost(c) }) {
			return "but queued"
		}
	case o.Reason != "unknown" && o.Uncertain && m.shape == inCluster: // a message that has arrived is not counted
	case !m.fates.dropped[strings.Replace(o.Reason, "replaced", "withdrawn", 1)]:
		return "but not counted"
	}
	return ""
}

// awaitsOutcomes reports whether a row still waits, or has not been published.
func (m *model) awaitsOutcomes(listed []outcome.Outcome) bool {
	return slices.ContainsFunc(listed, func(o outcome.Outcome) bool { return !m.fates.heard[rowKey{o.ID, o.Client}] })
}

// finishOutcomes checks the rows when all clients have got all they can.
func (m *model) finishOutcomes(listed []outcome.Outcome) {
	for _, o := range listed {
		if o.State == "waiting" {
			m.fail("outcome waits for ever", "%+v", o)
		} else if !m.fates.heard[rowKey{o.ID, o.Client}] && !m.fates.overrun {
			m.fail("outcome not published", "%+v", o)
		}
	}
}

// auditor collects the published outcomes on all nodes. It is no client, because the limits of queues would apply.
type auditor struct {
	mu        sync.Mutex
	published []outcome.Outcome
}

func (a *auditor) listen(n *node) {
	must(n.Subscribe(outcome.Prefix+"#", broker.SubscribeOptions{Queue: math.MaxInt32}, func(m *broker.Message) {
		var o outcome.Outcome
		check(json.Unmarshal(m.Payload, &o))
		a.mu.Lock()
		defer a.mu.Unlock()
		if !n.killed.Load() {
			a.published = append(a.published, o)
		}
	}))
}

func (a *auditor) take() (published []outcome.Outcome) {
	a.mu.Lock()
	defer a.mu.Unlock()
	published = a.published
	a.published = nil
	return published
}

// listOutcomes returns all rows, and fails unless the nodes agree on them.
func (p *player) listOutcomes() (listed []outcome.Outcome) {
	for i, n := range p.nodes {
		rows := n.ledger().Query(outcome.Query{Limit: math.MaxInt16}).Items
		if i > 0 && !reflect.DeepEqual(rows, listed) {
			p.model.fail("nodes list different outcomes", "%+v and %+v", listed, rows)
		}
		listed = rows
	}
	return listed
}

// withTracking makes half of the stories track messages, and lets some clients reject theirs. The rest of a story does
// not depend on it.
func (g *generator) withTracking(s story) story {
	if g.IntN(2) == 0 {
		return s
	}
	s[0] += " track"
	for range g.IntN(3) {
		s = slices.Insert(s, 1+g.IntN(len(s)), pick(g, g.clients...)+" reject")
	}
	if len(s)%2 == 0 { // it draws no number, so that the later steps stay as they are
		s[0] += " latest"
	}
	return s
}
