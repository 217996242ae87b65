//go:build unix

package stories

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
)

// Each client has its identifier as its user name, and a story may give that user a quota. The quota replaces the
// limits of the settings: it justifies a drop where they would not, and the reverse. The queue of an offline client
// does not grow beyond it.

// quotas holds the last quota line of each client.
type quotas map[string]words

func (all quotas) number(client, key string) int {
	if w := all[client]; w != nil {
		return w.number(key)
	}
	return 0
}

func (all quotas) forBroker() (list []broker.Quota) {
	for _, id := range slices.Sorted(maps.Keys(all)) {
		list = append(list, broker.Quota{
			Users: []string{id}, MaxQueuedMessages: all.number(id, "queue"), MaxQueuedBytes: all.number(id, "bytes"),
		})
	}
	return list
}

func (m *model) queueLimit(s *session) int {
	return cmp.Or(m.quotas.number(s.id, "queue"), m.settings.number("queue"), broker.DefaultQueueMessages)
}

func (m *model) byteLimit(s *session) int {
	return cmp.Or(m.quotas.number(s.id, "bytes"), m.settings.number("bytes"), broker.DefaultQueueBytes)
}

// setQuota changes a quota, and reloads all nodes.
func (p *player) setQuota(w words) {
	p.quotas[w[1]] = w
	for _, n := range p.nodes {
		_, _, err := n.Reload(p.options())
		check(err)
	}
	p.pass(time.Second) // the broker pauses between two reviews
	p.step(func() {})
}

// offlineQueues returns the length of the queue of each offline client whose quota limits its messages.
func (p *player) offlineQueues() map[string]int {
	lengths := map[string]int{}
	for id := range p.quotas {
		if s, exists := p.nodes[0].Session(id); exists && !s.Connected && p.quotas.number(id, "queue") > 0 {
			lengths[id] = s.Queued
		}
	}
	return lengths
}

// checkQuotas compares the offline queues with their lengths before a client's line. Wills and the messages of other
// members may fill a queue to twice its quota.
func (p *player) checkQuotas(before map[string]int, onlyPublished bool) {
	for id, length := range p.offlineQueues() {
		limit := p.quotas.number(id, "queue")
		if !onlyPublished {
			limit *= 2
		}
		limit += p.model.overlaps(id)
		limit += p.model.count(func(c *claim) bool { return c.setAside && c.state == waiting && c.session.id == id })
		if p.settings.text("policy") == "refuse" { // it accepts all copies of a message if one fits
			limit += len(p.model.groups)
		}
		if was, known := before[id]; known && length > max(was, limit) {
			p.model.fail("quota exceeded", "the queue of %s has grown from %d to %d messages", id, was, length)
		}
	}
}

// overlaps returns how many extra copies of one message the subscriptions of a client can ask for. They enter the queue
// together with the first.
func (m *model) overlaps(id string) int {
	s := m.session(id)
	if s == nil {
		return 0
	}
	return max(len(s.subs)-1, 0)
}

// setAside marks the messages that wait behind retained ones when a client leaves. The broker may have taken them from
// the queue already, see delivery.md.
func (m *model) setAside(s *session) {
	isWaiting := func(c *claim) bool { return c.session == s && c.state == waiting }
	if m.count(func(c *claim) bool { return isWaiting(c) && c.retained }) == 0 {
		return
	}
	for _, c := range m.claims {
		if isWaiting(c) && !c.retained {
			c.setAside = true
		}
	}
}

// actWithinQuotas is act, followed by checkQuotas.
func (p *player) actWithinQuotas(c *client, parts []words) {
	before := p.offlineQueues()
	l := c.link
	p.act(c, parts)
	stayed := l != nil && l == c.link
	p.checkQuotas(before, stayed && len(parts) == 1 && parts[0][0] == "pub" && len(p.model.groups) == 0)
}

// addQuotas inserts quotas into half of the stories that have small queues. A later one replaces or removes an earlier.
func (g *generator) addQuotas(s story) story {
	if !(g.uses["queue"] || g.uses["bytes"] || g.uses["burst"]) || g.IntN(2) == 0 {
		return s
	}
	for i := range 1 + g.IntN(4) {
		limits := g.maybe("queue", 80, "queue=1", "queue=3", "queue=8") + g.maybe("burst", 80, "queue=10", "queue=40") +
			g.maybe("bytes", 60, "bytes=9000", "bytes=60000")
		at := 1
		if i > 0 {
			at += g.IntN(len(s))
		}
		s = slices.Insert(s, at, strings.TrimSpace("quota "+pick(g, g.clients...)+limits))
	}
	return s
}
