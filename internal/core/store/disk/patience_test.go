package disk

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/test/wait"
)

func TestIsDense(t *testing.T) {
	for _, x := range []struct {
		gap           time.Duration
		patient, want bool
	}{
		{999 * time.Microsecond, false, true},
		{time.Millisecond, false, false},
		{1999 * time.Microsecond, true, true},
		{2 * time.Millisecond, true, false},
	} {
		if got := isDense(x.gap, time.Millisecond, x.patient); got != x.want {
			t.Errorf("%+v: got %t", x, got)
		}
	}
}

func TestExtraWait(t *testing.T) {
	for _, x := range []struct {
		name             string
		gathers, hurried bool
		want             time.Duration
	}{
		{"a fleet", true, false, 4 * time.Millisecond},
		{"a fleet and a client that waits", true, true, 0},
		{"a patient message that waits for its subscribers", false, false, 0},
		{"any other message that does", false, true, 0},
	} {
		if got := extraWait(time.Millisecond, x.gathers, x.hurried); got != x.want {
			t.Errorf("%s: got %v, want %v", x.name, got, x.want)
		}
	}
}

// publishPatiently is like publish, for a patient publisher.
func (s subscriber) publishPatiently(retain bool) answer {
	a := make(answer, 1)
	to := []store.Target{{To: s.s, QoS: 1}}
	if done, err := s.Publish(message(s.t, "a", "x", 1, retain), to, store.Inbound{Patient: true}, a, 0); done {
		s.t.Fatalf("done at once, with %v", err)
	}
	synctest.Wait()
	return a
}

func TestPatientPublishers(t *testing.T) {
	const gap = testAckWait / 10
	isWaiting := func(a answer) bool { return len(a) == 0 }
	for name, retain := range map[string]bool{"a fleet": false, "a fleet with retained messages": true} {
		withSubscriber(t, name+" shares few syncs, and is answered only after them", func(s subscriber) {
			const messages, perGroup = 700, (2 + patience) * int(testAckWait/gap)
			s.s.Detach(100, false, nil, 0)
			before := s.writes()
			s.publish()
			each := s.writes() - before
			var answers []answer
			for i := range messages {
				answers = append(answers, s.publishPatiently(retain))
				if old := i - perGroup - 1; old >= 0 && isWaiting(answers[old]) {
					s.t.Fatalf("message %d waits longer than its group may gather", old)
				}
				time.Sleep(gap)
			}
			if n := int(s.writes() - before); n > int(each)*(messages/perGroup+2) {
				s.t.Errorf("%d writes, and %d for one message", n, each)
			}
			answered := len(slices.DeleteFunc(answers, isWaiting))
			if stored := int(s.cut().Stats().Queued); stored < 1+answered {
				s.t.Errorf("%d messages were acknowledged, but a power cut leaves %d", 1+answered, stored)
			}
		})
	}
	withSubscriber(t, "another publisher ends the longer wait", func(s subscriber) {
		s.s.Detach(100, false, nil, 0)
		time.Sleep(time.Second)
		s.publish()
		first := s.publishPatiently(false)
		time.Sleep(testAckWait)
		s.publishPatiently(false)
		time.Sleep(testAckWait / 2)
		began := time.Now()
		if !isWaiting(first) {
			s.t.Fatal("the group does not gather")
		}
		if err := wait.Receive(s.t, "the commit", s.publish()); err != nil || time.Since(began) > testAckWait {
			s.t.Errorf("it has waited %v: %v", time.Since(began), err)
		}
	})
	withSubscriber(t, "a lone message does not wait", func(s subscriber) {
		s.s.Detach(100, false, nil, 0)
		time.Sleep(time.Second)
		if isWaiting(s.publishPatiently(false)) {
			s.t.Error("the publisher is not answered")
		}
	})
}
