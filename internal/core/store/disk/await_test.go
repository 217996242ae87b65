package disk

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/test/wait"
)

const testAckWait = time.Millisecond

// subscriber is a connected session of a card.
type subscriber struct {
	*card
	s store.Session
}

func withSubscriber(t *testing.T, name string, f func(s subscriber)) {
	onCard(t, name, Options{AckWait: testAckWait}, func(c *card) {
		f(subscriber{c, claim(c.t, c.Engine, store.ClaimRequest{ClientID: "s", Expiry: 100}).s})
	})
}

// publish returns the answer that the publisher waits for.
func (s subscriber) publish() answer {
	a := make(answer, 1)
	if done, err := s.Publish(message(s.t, "a", "x", 1, false), []store.Target{{To: s.s, QoS: 1}}, store.Inbound{}, a, 0); done {
		s.t.Fatalf("done at once, with %v", err)
	}
	synctest.Wait()
	return a
}

// acknowledge takes all messages and finishes them.
func (s subscriber) acknowledge() {
	buf := make([]store.Delivery, 100)
	n, _ := next(s.s, buf, 0)
	for _, d := range buf[:n] {
		for _, x := range s.s.(store.Finisher).Finish([]uint64{d.LSN}, nil) {
			x.To.Done(x.Token, nil)
		}
	}
}

func TestAwaitAcks(t *testing.T) {
	withSubscriber(t, "a quick subscriber spares the disk", func(s subscriber) {
		before := s.writes()
		for range 1000 {
			a := s.publish()
			time.Sleep(testAckWait / 10)
			if len(a) > 0 {
				s.t.Fatal("the publisher is answered, although neither subscriber nor disk has the message")
			}
			s.acknowledge()
			if len(a) == 0 {
				s.t.Fatal("the publisher is not answered")
			}
		}
		if n := s.writes() - before; n > 0 {
			s.t.Errorf("%d writes", n)
		}
	})
	for name, pause := range map[string]time.Duration{"rare messages": time.Second, "frequent messages": testAckWait / 10} {
		withSubscriber(t, "a subscriber stops after "+name, func(s subscriber) {
			for range 25 {
				s.publish()
				s.acknowledge()
				time.Sleep(pause)
			}
			began := time.Now()
			if err := wait.Receive(s.t, "the commit", s.publish()); err != nil {
				s.t.Fatal(err)
			}
			if took := time.Since(began); (took > testAckWait && pause == time.Second) || took > busyFactor*testAckWait {
				s.t.Errorf("the publisher has waited %v", took)
			}
			if s.cut().Stats().Queued == 0 {
				s.t.Error("a power cut takes an acknowledged message")
			}
		})
	}
	withSubscriber(t, "a slow subscriber is waited for less and less", func(s subscriber) {
		var waited []int
		for i := range 20 {
			a := s.publish()
			if len(a) == 0 {
				waited = append(waited, i)
			}
			time.Sleep(20 * testAckWait)
			s.acknowledge()
		}
		if want := []int{0, 2, 5, 10, 19}; !slices.Equal(waited, want) {
			s.t.Errorf("these messages have waited: %v, want %v", waited, want)
		}
	})
	withSubscriber(t, "an absent subscriber is not waited for", func(s subscriber) {
		s.s.Detach(100, false, nil, 0)
		if len(s.publish()) == 0 {
			s.t.Error("the publisher is not answered")
		}
	})
	withSubscriber(t, "the store closes", func(s subscriber) {
		a := s.publish()
		shut(s.Engine)
		if wait.Receive(s.t, "the completion", a) != nil || s.cut().Stats().Queued != 1 {
			s.t.Error("the message is not stored")
		}
	})
}

func TestMessagesShareASync(t *testing.T) {
	const messages = 1000
	withSubscriber(t, "a stream", func(s subscriber) {
		s.s.Detach(100, false, nil, 0)
		before := s.writes()
		s.publish()
		each := s.writes() - before
		var answers []answer
		for range messages {
			answers = append(answers, s.publish())
			time.Sleep(testAckWait * 2 / 5)
		}
		time.Sleep(busyFactor * testAckWait)
		if slices.ContainsFunc(answers, func(a answer) bool { return len(a) == 0 }) {
			s.t.Error("a publisher is not answered")
		}
		if n := s.writes() - before; n > each*messages/3 {
			s.t.Errorf("%d writes, and %d for one message", n, each)
		}
	})
	withSubscriber(t, "a publisher that waits for each answer", func(s subscriber) {
		s.s.Detach(100, false, nil, 0)
		delayed := 0
		for range messages {
			a := s.publish()
			if len(a) == 0 {
				delayed++
			}
			if err := wait.Receive(s.t, "the commit", a); err != nil {
				s.t.Fatal(err)
			}
			time.Sleep(testAckWait / 10)
		}
		if delayed > maxMisses {
			s.t.Errorf("%d messages have waited in vain", delayed)
		}
	})
}
