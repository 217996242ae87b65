package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// presence determines when a subscriber is connected.
type presence int

// The kinds of presence.
const (
	always   presence = iota // from each start to each kill
	lazy                     // like always, but acknowledges late, in batches
	flapping                 // comes and goes
	rare                     // connects briefly in some rounds
	absent                   // comes once to subscribe, and at the end
	habits
)

func (h presence) String() string {
	return [habits]string{"always there", "acknowledging late", "coming and going", "rarely there", "away till the end"}[h]
}

// subscriber is a durable session with one subscription.
type subscriber struct {
	client
	reader int
	qos    packet.QoS
	filter string
	habit  presence
	audits bool // it gets outcomes, and has no reader
	rng    *rand.Rand
	in     inbox
	held   []pendingAck // acknowledgements of a lazy one
}

// pendingAck is an acknowledgement that was not sent yet.
type pendingAck struct {
	kind packet.Type
	id   uint16
	code packet.Reason
}

func (a pendingAck) send(l *link) { l.send(&packet.Ack{Kind: a.kind, ID: a.id, Code: a.code}) }

// subscribe creates the session and the subscription before the first kill.
func (s *subscriber) subscribe(ctx context.Context, round int) error {
	l, ack := s.connect(ctx, round, nil)
	if l == nil {
		return errors.New("a subscriber cannot connect")
	}
	defer l.leave()
	return s.resume(l, ack.SessionPresent)
}

// resume subscribes again where the session is gone.
func (s *subscriber) resume(l *link, present bool) error {
	s.held = s.held[:0]
	if present {
		return nil
	}
	clear(s.in)
	l.send(&packet.Subscribe{ID: 1, Filters: []packet.Subscription{{Filter: s.filter, Options: packet.SubOptions(s.qos)}}})
	return l.read(time.Now().Add(patience), func(p packet.Packet) (bool, error) {
		a, ok := p.(*packet.Suback)
		if !ok {
			return true, s.handle(l, p)
		}
		if a.Codes[0] != packet.Reason(s.qos) {
			s.w.ledger.note(protocol, "%s: %v", s.id, a)
		}
		return false, nil
	})
}

func (s *subscriber) run(ctx context.Context) {
	for {
		round, ok := s.await(ctx)
		if !ok {
			return
		}
		l, ack := s.connect(ctx, round, nil)
		if l == nil {
			pause(ctx, time.Millisecond)
			continue
		}
		err := s.resume(l, ack.SessionPresent)
		if err == nil {
			err = s.stay(l)
		}
		s.ended(ctx, round, err)
		if errors.Is(err, errLeft) && s.rng.IntN(2) == 0 {
			l.leave()
		}
		l.close()
	}
}

// await waits until it is time to connect.
func (s *subscriber) await(ctx context.Context) (round int, ok bool) {
	if s.habit == flapping && !pause(ctx, time.Duration(20+s.rng.IntN(600))*time.Millisecond) {
		return 0, false
	}
	seen := -1
	for {
		round, up, final, changed := s.w.snapshot()
		comes := (s.habit != absent && s.habit != rare) || final
		if s.habit == rare && up && round != seen {
			seen = round
			comes = comes || s.rng.IntN(8) == 0
		}
		if up && comes {
			return round, ctx.Err() == nil
		}
		select {
		case <-ctx.Done():
			return 0, false
		case <-changed:
		}
	}
}

// stay receives messages until the connection ends. It returns errLeft when it is time to disconnect.
func (s *subscriber) stay(l *link) error {
	var until time.Time
	switch _, _, final, _ := s.w.snapshot(); {
	case final:
	case s.habit == flapping, s.habit == rare:
		until = time.Now().Add(time.Duration(20+s.rng.IntN(400)) * time.Millisecond)
	}
	for {
		deadline := until
		if s.habit == lazy {
			deadline = time.Now().Add(time.Duration(20+s.rng.IntN(80)) * time.Millisecond)
		}
		err := l.read(deadline, func(p packet.Packet) (bool, error) { return true, s.handle(l, p) })
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
		if s.habit != lazy {
			return errLeft
		}
		for _, o := range s.held {
			o.send(l)
		}
		s.held = s.held[:0]
	}
}

func (s *subscriber) handle(l *link, got packet.Packet) error {
	switch p := got.(type) {
	case *packet.Publish:
		return s.take(l, p)
	case *packet.Ack:
		if p.Kind != packet.PUBREL {
			return unexpected(p)
		}
		s.in.release(p.ID)
		s.answer(l, pendingAck{kind: packet.PUBCOMP, id: p.ID})
		return nil
	}
	return unexpected(got)
}

func (s *subscriber) take(l *link, p *packet.Publish) error {
	switch p.QoS() {
	case packet.AtLeastOnce:
		ack := pendingAck{kind: packet.PUBACK, id: p.ID}
		if s.audits {
			s.w.ledger.hear(p.Payload())
		} else if _, seq := s.w.ledger.receive(s.reader, p.Topic(), p.Payload()); topic.Match(commandTopics, string(p.Topic())) {
			ack.code = rejection(s.v, p.QoS(), seq)
		}
		s.answer(l, ack)
	case packet.ExactlyOnce:
		stream, seq, err := parseBody(p.Payload())
		if err == nil {
			var fresh bool
			if fresh, err = s.in.take(p.ID, ref{stream, seq}); fresh {
				s.w.ledger.receive(s.reader, p.Topic(), p.Payload())
			}
		}
		if err != nil {
			s.w.ledger.note(stranger, "%s: %v", s.id, err)
		}
		s.answer(l, pendingAck{kind: packet.PUBREC, id: p.ID})
	default:
		return unexpected(p)
	}
	return nil
}

func (s *subscriber) answer(l *link, ack pendingAck) {
	if s.habit == lazy {
		if _, _, final, _ := s.w.snapshot(); !final {
			s.held = append(s.held, ack)
			return
		}
		// Send the delayed acknowledgements first.
		for _, o := range s.held {
			o.send(l)
		}
		s.held = s.held[:0]
	}
	ack.send(l)
}
