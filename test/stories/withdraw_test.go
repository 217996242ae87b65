//go:build unix

package stories

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/core/snapshot"
	"github.com/myelin-mqtt/myelin/topic"
)

// withdraw does what an operator does with `myelin ctl client withdraw`. With the option one, it chooses the last
// message of a dry run by its position.
func (p *player) withdraw(w words) {
	id := w[1]
	n := p.nodes[len(p.nodes)-1]
	if c := p.clients[id]; c != nil && c.link != nil {
		n = p.nodes[c.link.node]
	}
	selection := snapshot.Selection{Filter: w[2], DryRun: true}
	result, err := privileged.Of(n.Broker).Withdraw(context.Background(), id, selection)
	if last := len(result.Messages) - 1; w.has("one") && last >= 0 && result.Messages[last].Position != 0 {
		selection.Positions = []uint64{result.Messages[last].Position}
	}
	if err == nil {
		selection.DryRun = false
		result, err = privileged.Of(n.Broker).Withdraw(context.Background(), id, selection)
	}
	p.step(func() { p.model.withdraw(id, selection, result, err) })
}

// withdraw settles the claims of the messages that the broker says it has withdrawn, so that none of them may come,
// not even after a crash. It fails if the broker has withdrawn a message that was sent, or has left one that waits.
func (m *model) withdraw(id string, selection snapshot.Selection, result snapshot.Withdrawal, err error) {
	s := m.session(id)
	if (s == nil) != errors.Is(err, broker.ErrNoSession) || (s != nil && err != nil) {
		m.fail("withdrawal refused", "got %v, and the session exists: %v", err, s != nil)
	}
	if err != nil || s == nil {
		return
	}
	if result.Count > len(result.Messages) { // the answer does not name them all
		for _, c := range m.claims {
			c.optional = c.optional || (c.state == waiting && c.concerns(s) && topic.Match(selection.Filter, c.topic))
		}
		return
	}
	for _, x := range result.Messages {
		m.settleWithdrawn(s, x, selection.Filter)
	}
	if selection.Positions != nil {
		return
	}
	for _, c := range m.claims {
		isUnderway := slices.ContainsFunc(result.UnderwayMessages, func(x snapshot.Waiting) bool {
			return x.Topic == c.topic && (len(x.Payload) == 0 || listedName(x) == c.name) // a clean session keeps no payload
		})
		switch {
		case isUnderway || result.Underway > len(result.UnderwayMessages) || !topic.Match(selection.Filter, c.topic):
		case c.state == sent && c.to == s && !m.mayBeLost(c):
			m.fail("message on its way not named", "%v was sent, and the answer does not say so", c)
		case c.state == waiting && c.session == s && !c.retained && !c.optional && !m.mayBeLost(c):
			m.fail("message not withdrawn", "%v still waits", c)
		}
	}
}

// settleWithdrawn settles the claim of a withdrawn message. The broker does not tell for which subscription the message
// waited. So if there are several claims, each becomes optional.
func (m *model) settleWithdrawn(s *session, x snapshot.Waiting, filter string) {
	var among []*claim
	for _, c := range m.claims {
		mayWait := c.state == waiting || (c.state == lost && c.concerns(s))
		if mayWait && c.concerns(s) && c.name == listedName(x) && c.topic == x.Topic {
			among = append(among, c)
		}
	}
	switch {
	case !topic.Match(filter, x.Topic):
		m.fail("withdrawn from another topic", "%s is on %s", listedName(x), x.Topic)
	case len(among) == 0:
		m.fail("withdrawn without a claim", "%s does not wait for %s", listedName(x), s.id)
	case len(among) == 1:
		m.settle(among[0], withdrawn)
	default:
		for _, c := range among {
			c.optional = true
		}
	}
}

func listedName(x snapshot.Waiting) string {
	if len(x.Payload) == 0 {
		return "empty"
	}
	name, _, _ := strings.Cut(string(x.Payload), " ")
	return name
}

// withWithdrawals inserts withdrawals into some stories. It is a late step of generate, so that the rest of a story
// does not depend on it.
func (g *generator) withWithdrawals(s story) story {
	if g.IntN(3) > 0 {
		return s
	}
	for range 1 + g.IntN(4) {
		c := pick(g, g.clients...)
		var lines story
		if g.IntN(3) > 0 { // otherwise few messages would wait
			lines = story{c + " drop", "p pub " + pick(g, g.topics...) + pick(g, " qos=1", " qos=2") + " times=3"}
			if g.uses["hold"] && g.IntN(2) == 0 {
				lines[0] = c + " hold"
			}
		}
		lines = append(lines, "withdraw "+c+" "+pick(g, g.filters...)+g.maybe("", 30, "one"))
		s = slices.Insert(s, len(s)-g.IntN(len(s)*2/3), lines...)
	}
	return s
}
