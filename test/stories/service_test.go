//go:build unix

package stories

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/packet"
)

// TestService tells the ordinary stories with access rules that come from a service, which fails now and then. The
// model knows nothing about the service: a failure must have no effect but the end of one connection.
func TestService(t *testing.T) {
	tellRandom(t, generateWithService, map[shape]int{inMemory: 160, onDisk: 80, inCluster: 32})
}

func generateWithService(seed uint64) story {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 72))}
	s := story{"set service"}
	for _, line := range generate(seed) {
		s = append(s, line)
		if g.IntN(4) == 0 {
			s = append(s, pick(g, "a", "b", "c")+" unlucky "+pick(g, "pub", "sub", "connect", "connect"))
		}
	}
	return s
}

// service answers each new question with Later, and remembers no answer.
type service struct {
	*rules
	down  atomic.Bool
	asked sync.Map // the open questions
}

func (s *service) Access(q *broker.AccessRequest, done func()) broker.Decision {
	if q.Recheck || q.Action == broker.Receive {
		return s.rules.Access(q, done)
	}
	q.Once = true
	question := fmt.Sprint(q.Client.ID, q.Action, q.Topic)
	if _, open := s.asked.LoadAndDelete(question); !open {
		s.asked.Store(question, true)
		done()
		return broker.Later
	}
	if s.down.Load() {
		return broker.Unavailable
	}
	return s.rules.Access(q, done)
}

// meetFailure lets a client send one packet while the service is down. It does nothing if that needs no question.
func (p *player) meetFailure(c *client, verb string) {
	if !p.settings.has("service") {
		return
	}
	p.service.down.Store(true)
	defer p.service.down.Store(false)
	switch s := p.model.session(c.id); {
	case verb != "connect" && c.link != nil:
		p.failRequest(c.link, verb)
	case c.link == nil && s != nil && len(s.subs) > 0 && s.expiry == 3600: // the attempt may restart a short expiry
		p.failResumption(c)
	}
}

func (p *player) failRequest(l *link, verb string) {
	r := p.request(l, words{verb, "t/1", "qos=1"})
	l.deaf = true
	p.step(func() {
		if r.answered || !l.closed {
			p.model.fail("failure taken for an answer", "answered: %v, closed: %v", r.answered, l.closed)
		}
		p.model.disconnect(l, true)
	})
}

func (p *player) failResumption(c *client) {
	last := c.last
	_, _, r := p.dial(c, words{"connect", "keep=3600", fmt.Sprint("node=", last.number("node"))})
	c.last = last
	p.step(func() {
		if r.code != packet.ServerUnavailable {
			p.model.fail("failure taken for an answer", "the CONNACK has %v", r.code)
		}
	})
}
