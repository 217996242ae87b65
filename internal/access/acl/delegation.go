package acl

import (
	"crypto/rand"
	"crypto/sha256"
	"sync"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/packet"
)

// Delegation is the grant of a connection whose topics a service decides. It holds the service's answers, and is never
// stored. A denial in the file or in a role comes first, then the client's own rules, and then the service.
type Delegation struct {
	Service Service
	Own     *Policy  // the client's own rules; may be nil
	Named   []string // the roles that its listener gives

	online atomic.Bool // see Connected

	mu      sync.Mutex // guards the fields below
	answers map[digest]heldAnswer
	waiting []func() // not empty while a question is open
	last    lastPublish
	outage  outage
}

// Service decides the topics of one client.
type Service interface {
	// Ask returns at once, and calls done exactly once, from any goroutine. If the connection has a last answer to
	// q, the question is sent even while those of other connections keep failing.
	Ask(c *broker.Client, q Question, hasLastAnswer bool, done func(Answer))
	// Name returns a text such as "the service at http://api/topic".
	Name() string
}

// Question is what a Service is asked.
type Question struct {
	Topic           string
	QoS             packet.QoS
	Publish, Retain bool
}

// Answer is the result of a Question.
type Answer struct {
	Decision broker.Decision // Allow, Deny or Unavailable
	// Bare marks a denial by an HTTP status alone. The service may have refused the broker, and not the client.
	Bare    bool
	Failure Failure       // why the Decision is Unavailable; 0 if no last answer may replace this one
	Rule    string        // for the log
	Keep    time.Duration // how long the answer may be used again; 0: not even after a failure
}

// lastPublish is the last message that the service allowed. A repetition needs neither the rules nor a digest.
type lastPublish struct {
	question Question
	epoch    uint32
	until    time.Duration // see uptime
	rule     string
}

const (
	maxAnswers = 256 // of a connection
	// keepUnread is how long an answer that may not be cached waits for the broker to fetch it.
	keepUnread = 10 * time.Second
)

// digest stands for a Question, whose topic can have 64 KiB.
type digest [16]byte

var (
	digestKey = rand.Text()
	started   = time.Now()
)

// uptime reads only the monotonic clock, which costs less than time.Now.
func uptime() time.Duration { return time.Since(started) }

// Roles returns the roles by which the broker selects quotas.
func (g *Delegation) Roles() []string { return g.Named }

// Connected records that a client has got its CONNACK. Earlier questions about subscriptions concern a resumed session.
func Connected(c *broker.Client) {
	if g, ok := c.Grant.(*Delegation); ok {
		g.online.Store(true)
	}
}

// delegate is Access for a client with a Delegation.
func (a *Authorizer) delegate(g *Delegation, q *broker.AccessRequest, done func()) broker.Decision {
	now := a.now.Load()
	question := Question{q.Topic, q.QoS, q.Action == broker.Publish, q.Retain}
	if rule, ok := g.repeats(question, now.epoch); ok {
		q.Rule = rule
		q.Once = true
		return broker.Allow
	}
	query := queryOf(q)
	d := now.decideBeforeService(g, &query)
	switch {
	case !d.Delegated:
	case q.Recheck:
		d.Allow = true
		d.Rule = "an earlier answer of the service"
	case q.Action == broker.Receive:
		d.Rule = "no subscription that the service has allowed"
	default:
		answer, known := g.fetch(question, now.epoch, !d.Once)
		if !known {
			g.ask(q.Client, question, done)
			return broker.Later
		}
		endangersQueue := answer.Bare && !question.Publish && !g.online.Load()
		if answer.Decision == broker.Unavailable || endangersQueue {
			q.Rule = answer.Rule
			a.unavailable[q.Action].n.Add(1)
			return broker.Unavailable
		}
		d.Allow = answer.Decision == broker.Allow
		d.Matched = true
		d.Rule = answer.Rule
		d.Once = true // the broker would remember the answer for longer than the cache
	}
	return a.answer(q, &d)
}

// decideBeforeService applies the rules that take precedence over the service.
func (s *state) decideBeforeService(g *Delegation, q *Query) Decision {
	q.named = g.Named
	local := s.firstMatch(q)
	if local.Matched && !local.Allow {
		return local
	}
	var d Decision
	if g.Own != nil {
		d = g.Own.Decide(q)
	}
	d.Delegated = !d.Matched
	d.QoS = q.QoS
	d.Once = local.Once
	d.Work += local.Work
	return d
}

// repeats reports whether q repeats the last allowed message, under the same rules.
func (g *Delegation) repeats(q Question, epoch uint32) (rule string, ok bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.last.rule, g.last.epoch == epoch && g.last.question == q && uptime() < g.last.until
}

// fetch returns the answer to q, if there is one. steady says that no rule can deny q before the epoch changes.
func (g *Delegation) fetch(q Question, epoch uint32, steady bool) (_ Answer, known bool) {
	key := q.digest()
	g.mu.Lock()
	defer g.mu.Unlock()
	held, ok := g.answers[key]
	if !ok {
		return Answer{}, false
	}
	now := uptime()
	isExpired := held.expired(now)
	if isExpired && g.outage.coversAllAnswers() {
		held.prolong(g.outage, now)
	}
	if held.expired(now) {
		return Answer{}, false
	}
	if held.unread || isExpired {
		held.unread = false
		g.answers[key] = held
	}
	if steady && q.Publish && held.Decision == broker.Allow {
		g.last = lastPublish{q, epoch, held.until, held.Rule}
	}
	return held.Answer, true
}

// ask sends q to the service, unless a question is open. It calls done when the open question has its answer.
func (g *Delegation) ask(c *broker.Client, q Question, done func()) {
	key := q.digest()
	g.mu.Lock()
	held := g.answers[key]
	answered := held.unread && uptime()-held.at < keepUnread // since the call of fetch
	open := len(g.waiting) > 0
	if !answered {
		g.waiting = append(g.waiting, done)
	}
	g.mu.Unlock()
	if answered {
		done()
	} else if !open {
		g.Service.Ask(c, q, held.mayProlong(uptime()), func(a Answer) { g.settle(key, a) })
	}
}

// settle ends the open question.
func (g *Delegation) settle(key digest, a Answer) {
	g.mu.Lock()
	held, known := g.answers[key]
	if !known {
		g.makeRoom()
	}
	now := uptime()
	g.outage.record(a.Failure, now)
	held.update(a, g.outage, now)
	g.answers[key] = held
	waiting := g.waiting
	g.waiting = nil
	g.mu.Unlock()
	for _, done := range waiting {
		done()
	}
}

// makeRoom removes an answer if the cache is full: the one that expired first, or else a random one. Removing the
// oldest valid answer would leave no useful one to a client that takes its topics in turn. The caller holds mu.
func (g *Delegation) makeRoom() {
	if g.answers == nil {
		g.answers = map[digest]heldAnswer{}
	}
	if len(g.answers) < maxAnswers {
		return
	}
	var victim digest
	earliest := uptime()
	for key, held := range g.answers { // in random order
		if victim == (digest{}) || held.until < earliest {
			victim = key
			earliest = min(earliest, held.until)
		}
	}
	delete(g.answers, victim)
}

func (q Question) digest() digest {
	flags := byte(q.QoS)
	if q.Publish {
		flags |= 4
	}
	if q.Retain {
		flags |= 8
	}
	text := append(make([]byte, 0, 256), digestKey...)
	text = append(text, flags)
	sum := sha256.Sum256(append(text, q.Topic...))
	return digest(sum[:])
}
