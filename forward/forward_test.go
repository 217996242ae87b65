package forward_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/forward"
	"github.com/myelin-mqtt/myelin/test/wait"
)

func newBroker(t *testing.T, dir string) (b *broker.Broker, stop func()) {
	t.Helper()
	b, err := broker.New(broker.Options{NoListeners: true, DataDir: dir, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { _ = b.Serve(ctx); close(done) }()
	stop = func() { cancel(); <-done }
	t.Cleanup(stop)
	return b, stop
}

func TestRunKeepsMessagesThroughOutageAndRestart(t *testing.T) {
	dir := t.TempDir()
	filters := []string{"a/#"}
	b, stop := newBroker(t, dir)
	ended := make(chan error, 1)
	tried := make(chan bool, 100)
	go func() {
		ended <- forward.Run(t.Context(), b, "out", filters, func([]forward.Message) error { tried <- true; return errors.New("away") })
	}()
	for s, _ := b.Session("$forward/out"); !s.Connected && len(ended) == 0; s, _ = b.Session("$forward/out") {
		time.Sleep(time.Millisecond)
	}
	for _, name := range []string{"a/1", "b", "a/bad", "a/2"} {
		if err := b.Publish(t.Context(), broker.Message{Topic: name}); err != nil {
			t.Fatal(err)
		}
	}
	wait.Receive(t, "an attempt", tried)
	stop()
	if err := wait.Receive(t, "the end of Run", ended); err != broker.ErrClosed {
		t.Fatalf("Run returns %v", err)
	}

	b, _ = newBroker(t, dir)
	ctx, cancel := context.WithCancel(t.Context())
	got := make(chan string, 100)
	go func() {
		ended <- forward.Run(ctx, b, "out", filters, func(all []forward.Message) (err error) {
			if slices.ContainsFunc(all, func(m forward.Message) bool { return m.Topic == "a/bad" }) {
				return forward.Reject(errors.New("bad"))
			}
			for _, m := range all {
				got <- m.Topic
			}
			return forward.Reject(nil)
		})
	}()
	first := wait.Receive(t, "a message", got)
	second := wait.Receive(t, "a message", got)
	if first != "a/1" || second != "a/2" {
		t.Errorf("got %s and %s", first, second)
	}
	cancel()
	if wait.Receive(t, "the end of Run", ended) != context.Canceled {
		t.Error("Run does not return the error of its context")
	}
}

func TestRunRefusesBadArguments(t *testing.T) {
	b, _ := newBroker(t, "")
	for want, x := range map[string][]string{
		"forward name": {"a/b", "#"}, "needs a filter": {"out"}, `"a/#/b"`: {"out", "a/#/b"}, "cannot share": {"out", "$share/g/a"},
	} {
		err := forward.Run(t.Context(), b, x[0], x[1:], func([]forward.Message) error { return nil })
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", x, err, want)
		}
	}
}

func TestRejectedMessagesCanBeRetriedAndDeleted(t *testing.T) {
	b, _ := newBroker(t, t.TempDir())
	q, err := forward.Open(t.Context(), b, "out", []string{"a/#"})
	for _, name := range []string{"a/bad", "a/worse", "a/good"} {
		err = errors.Join(err, b.Publish(t.Context(), broker.Message{Topic: name}))
	}
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	got := make(chan string, 10)
	seen := map[string]bool{}
	go func() {
		ended <- q.Run(ctx, func(all []forward.Message) error {
			name := all[0].Topic
			if len(all) > 1 || name == "a/worse" || (name == "a/bad" && !seen["a/good"]) {
				return forward.Reject(errors.New("not " + name))
			}
			seen[name] = true
			got <- name
			return nil
		})
	}()
	wait.Receive(t, "a message", got)
	if all, err := q.Rejected(ctx); err != nil || len(all) != 2 || all[0].Reason != "not a/bad" || q.Delete() == nil {
		t.Errorf("rejected: %+v, %v; or a running queue was deleted", all, err)
	}
	if n, err := q.Retry(ctx); n != 2 || err != nil || wait.Receive(t, "a message", got) != "a/bad" {
		t.Errorf("retried: %d, %v", n, err)
	}
	cancel()
	wait.Receive(t, "the end of Run", ended)
	if err := q.Delete(); err != nil || len(b.Forwards()) > 0 {
		t.Errorf("left: %v, %v", b.Forwards(), err)
	}
}

func TestAMarkNeverGoesBack(t *testing.T) {
	if mark := (forward.Mark{Position: 11, Millis: 20}); mark.Advance(forward.Mark{Position: 8, Millis: 19}) != mark {
		t.Error("a covered message has moved the mark")
	}
}
