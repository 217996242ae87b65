package inspect

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/wire"
	"github.com/myelin-mqtt/myelin/packet"
)

// Exchange is a request with its answers, such as a PUBLISH with PUBREC, PUBREL and PUBCOMP.
type Exchange struct {
	Steps      []Step
	FromClient bool // the request
	ID         uint16
	Topic      string // of a PUBLISH
	Resent     int    // packets that were sent again
}

// Step is a packet of an Exchange.
type Step struct {
	Type   packet.Type
	Time   time.Time
	Failed packet.Reason // a reason code that means an error, or 0

	fromClient bool
}

// Duration returns the time from the request to the last answer.
func (e *Exchange) Duration() time.Duration { return e.Steps[len(e.Steps)-1].Time.Sub(e.Steps[0].Time) }

const (
	maxListed = 10 // exchanges of a kind that a summary lists
	maxSteps  = 16 // of an exchange
)

// exchangeKey identifies an unfinished exchange. For a PINGREQ or a CONNECT, id is 0.
type exchangeKey struct {
	fromClient bool
	id         uint16
	kind       packet.Type // CONNECT, PINGREQ, or PUBLISH for all with an identifier
}

// exchanges matches the requests in one conversation with their answers.
type exchanges struct {
	open    map[exchangeKey]*Exchange
	kinds   map[packet.Type]*Timing
	slowest []*Exchange // with packet identifiers
	resent  []*Exchange
	again   int         // number of resent exchanges, listed or not
	dropped []*Exchange // without an answer when their packet identifier was used again
	missing int         // dropped ones that are not listed
}

// Timing holds the number and the durations of the completed exchanges for one type of request.
type Timing struct {
	Count      int
	Total, Max time.Duration
}

func (t *Timing) add(d time.Duration) {
	t.Count++
	t.Total += d
	t.Max = max(t.Max, d)
}

// request begins an exchange, or counts a request that was sent again.
func (s *exchanges) request(key exchangeKey, x *wire.Packet, again bool) {
	if e := s.open[key]; e != nil && again {
		s.sentAgain(e)
		return
	}
	if e := s.open[key]; e != nil && len(s.dropped) < maxListed {
		s.dropped = append(s.dropped, e)
	} else if e != nil {
		s.missing++
	}
	if s.open == nil {
		s.open = map[exchangeKey]*Exchange{}
		s.kinds = map[packet.Type]*Timing{}
	}
	s.open[key] = &Exchange{
		Steps:      []Step{{Type: x.Type(), Time: x.Time, fromClient: x.FromClient}},
		FromClient: x.FromClient, ID: identifier(x.Decoded), Topic: x.Topic(),
	}
	if again { // it was sent first on an earlier connection
		s.sentAgain(s.open[key])
	}
}

func (s *exchanges) sentAgain(e *Exchange) {
	e.Resent++
	if e.Resent > 1 {
		return
	}
	s.again++
	if len(s.resent) < maxListed {
		s.resent = append(s.resent, e)
	}
}

// answer adds a packet to an open exchange. last is true if the packet completes the exchange.
func (s *exchanges) answer(key exchangeKey, x *wire.Packet, last bool) {
	e := s.open[key]
	if e == nil {
		return // the request was not captured
	}
	step := Step{Type: x.Type(), Time: x.Time, fromClient: x.FromClient}
	for _, r := range reasons(x.Decoded) {
		if r.Failed() {
			step.Failed = r
			last = last || x.Type() == packet.PUBREC
		}
	}
	if slices.ContainsFunc(e.Steps, func(s Step) bool { return s.Type == step.Type }) && !last {
		s.sentAgain(e)
		return
	}
	if len(e.Steps) < maxSteps {
		e.Steps = append(e.Steps, step)
	}
	if !last {
		return
	}
	delete(s.open, key)
	kind := e.Steps[0].Type
	if s.kinds[kind] == nil {
		s.kinds[kind] = &Timing{}
	}
	s.kinds[kind].add(e.Duration())
	if key.kind == packet.PUBLISH {
		s.keepSlow(e)
	}
}

// keepSlow keeps the slowest exchanges.
func (s *exchanges) keepSlow(e *Exchange) {
	at, _ := slices.BinarySearchFunc(s.slowest, e, func(a, b *Exchange) int { return cmp.Compare(b.Duration(), a.Duration()) })
	if at == maxListed {
		return
	}
	s.slowest = slices.Insert(s.slowest, at, e)
	s.slowest = s.slowest[:min(len(s.slowest), maxListed)]
}

// packet processes a packet.
func (s *exchanges) packet(x *wire.Packet) {
	t := x.Type()
	id := identifier(x.Decoded)
	own := exchangeKey{x.FromClient, id, packet.PUBLISH}    // an exchange that this side began
	other := exchangeKey{!x.FromClient, id, packet.PUBLISH} // one that the other side began
	switch t {
	case packet.CONNECT, packet.PINGREQ:
		s.request(exchangeKey{x.FromClient, 0, t}, x, false)
	case packet.CONNACK:
		s.answer(exchangeKey{true, 0, packet.CONNECT}, x, true)
	case packet.PINGRESP:
		s.answer(exchangeKey{true, 0, packet.PINGREQ}, x, true)
	case packet.PUBLISH:
		if m, ok := x.Decoded.(*packet.Publish); ok && m.QoS() > 0 {
			s.request(own, x, m.Dup())
		}
	case packet.SUBSCRIBE, packet.UNSUBSCRIBE:
		if id != 0 {
			s.request(own, x, false)
		}
	case packet.PUBREC:
		s.answer(other, x, false)
	case packet.PUBREL:
		s.answer(own, x, false)
	case packet.PUBACK, packet.PUBCOMP, packet.SUBACK, packet.UNSUBACK:
		s.answer(other, x, true)
	}
}

// dropInGaps forgets the exchanges whose answer may be in a gap of the capture.
func (s *exchanges) dropInGaps(c *wire.Conversation) {
	inGap := func(e *Exchange) bool {
		last := e.Steps[len(e.Steps)-1]
		gap := c.ClientGap
		if last.fromClient {
			gap = c.ServerGap
		}
		return !gap.IsZero() && !gap.Before(last.Time)
	}
	maps.DeleteFunc(s.open, func(_ exchangeKey, e *Exchange) bool { return inGap(e) })
	if s.dropped = slices.DeleteFunc(s.dropped, inGap); len(s.dropped) < maxListed {
		s.missing = 0 // their times are not known
	}
}

// unanswered returns the exchanges that are not done, the oldest first.
func (s *exchanges) unanswered() []*Exchange {
	all := slices.AppendSeq(slices.Clone(s.dropped), maps.Values(s.open))
	slices.SortFunc(all, func(a, b *Exchange) int {
		return cmp.Or(a.Steps[0].Time.Compare(b.Steps[0].Time), cmp.Compare(a.ID, b.ID))
	})
	return all
}
