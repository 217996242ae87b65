package forward

import (
	"context"
	"errors"
	"math"
	"strconv"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

func TestSkipConcernsTheStuckMessage(t *testing.T) {
	eachShape(t, func(t *testing.T, s *site, _ *destination) {
		refusing := Spec{Name: "sink", Filters: Patient([]string{"a/#"}), Work: func(ctx context.Context, q *Queue) error {
			return q.Batches(ctx, BatchOptions{LookAhead: true}, func(context.Context, Batch) error { return Refusal(errors.New("400")) })
		}}
		must(t, s.Apply([]Spec{refusing}))
		stuckAt := func(payload string) (id string) {
			wait.Until(t, "the stuck message "+payload, func() bool {
				m := s.status().First
				if m != nil && string(m.Payload) == payload {
					id = QueuedID(&m.Message)
				}
				return id != ""
			})
			return id
		}
		s.publish(1, "1 2")
		first := stuckAt("1")
		_, err := s.Skip(t.Context(), "sink", first)
		must(t, err)
		if _, err := s.Skip(t.Context(), "sink", first); !errors.Is(err, errNotFirst) {
			t.Errorf("the second skip of a message gives %v, want %v", err, errNotFirst)
		}
		skipped, err := s.Skip(t.Context(), "sink", stuckAt("2"))
		must(t, err)
		if !strings.HasSuffix(skipped.Reason, "the last error was: 400") {
			t.Errorf("got the reason %q, want the destination's error", skipped.Reason)
		}
		wait.Until(t, "two dead letters", func() bool { return s.status().Rejected == 2 && s.status().Backlog == 0 })
		if x := s.status(); x.First != nil || skipped.Message.Topic != "a/2" {
			t.Errorf("got %+v after skipping %s, want no stuck message after a/2", x, skipped.Message.Topic)
		}
	})
}

func TestDiscardConcernsWhatWasSeen(t *testing.T) {
	eachShape(t, func(t *testing.T, s *site, d *destination) {
		ctx := t.Context()
		q, _ := s.Queue("sink")
		d.rejects.Store("x")
		await := func(n int) []Rejected {
			wait.Until(t, "the dead letters", func() bool { return s.status().Rejected == n && s.status().Backlog == 0 })
			all, err := q.Rejected(ctx)
			must(t, err)
			return all
		}
		s.publish(1, "x x")
		seen := RejectedID(&await(2)[0])
		s.publish(1, "x")
		unseen := RejectedID(&await(3)[2])
		if n, err := q.Discard(ctx, 2, seen); n != 2 || err != nil {
			t.Errorf("got %d and %v, want 2 discarded messages", n, err)
		}
		if n, err := q.Discard(ctx, 2, seen); n != 0 || !errors.Is(err, errNotOldest) {
			t.Errorf("the same request again gives %d and %v, want %v", n, err, errNotOldest)
		}
		if left := RejectedID(&await(1)[0]); left != unseen {
			t.Errorf("%s is left, want %s", left, unseen)
		}
		_, err := q.Discard(ctx, math.MaxInt, "")
		must(t, err)
		await(0)
		if x := s.status(); x.Drops[dropDiscarded] != 3 || len(x.Drops) != 1 || !x.DroppedAt.IsZero() {
			t.Errorf("got %+v, want 3 discarded messages that raise no alert", x)
		}
	})
}

func TestTheFirstMessageIsOfferedAndBlamedOnlyWithEvidence(t *testing.T) {
	for name, x := range map[string]struct {
		failure            error
		isOffered, isStuck bool
	}{
		"outage":      {Transient(errors.New("500"), "500"), true, false},
		"no server":   {errors.New("connection refused"), false, false},
		"bad message": {Refusal(errors.New("400")), true, true},
	} {
		t.Run(name, func(t *testing.T) {
			eachShape(t, func(t *testing.T, s *site, _ *destination) {
				must(t, s.Apply([]Spec{{Name: "sink", Filters: Patient([]string{"a/#"}), Work: func(ctx context.Context, q *Queue) error {
					return q.Batches(ctx, BatchOptions{LookAhead: true, Messages: 1}, func(_ context.Context, b Batch) error {
						if x.isStuck && string(b.Messages()[0].Payload) == "2" {
							return nil
						}
						return x.failure
					})
				}}}))
				s.publish(1, "1 2")
				wait.Until(t, "the first message", func() bool {
					status := s.status()
					if !x.isOffered {
						return status.State == Waiting && status.First == nil
					}
					return status.First != nil && status.First.IsStuck == x.isStuck && string(status.First.Payload) == "1"
				})
			})
		})
	}
}

func TestEveryDeadLetterCanBeListed(t *testing.T) {
	eachShape(t, func(t *testing.T, s *site, d *destination) {
		must(t, s.Apply([]Spec{d.spec("a/#")}))
		q, err := s.Queue("sink")
		must(t, err)
		const total = maxListed + 30
		for i := range total {
			m := &Message{Message: packet.Message{Topic: strconv.Itoa(i)}}
			must(t, q.setAside(t.Context(), m, rejected(m, "no")))
		}
		for offset, want := range map[int]int{0: 20, maxListed - 10: 20, maxListed + 15: 15, total: 0} {
			all, err := q.RejectedFrom(t.Context(), offset, 20)
			if len(all) != want || err != nil {
				t.Errorf("from %d: got %d messages and %v, want %d", offset, len(all), err, want)
			}
			for i, r := range all {
				if r.Message.Topic != strconv.Itoa(offset+i) {
					t.Fatalf("from %d: got message %s in place %d", offset, r.Message.Topic, i)
				}
			}
		}
	})
}
