package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

func TestInProcess(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		r := start(t, Options{IO: io, SysInterval: -1})
		ctx := context.Background()
		if err := r.Publish(ctx, Message{Topic: "a/kept", Payload: []byte("retained"), Retain: true, QoS: 1}); err != nil {
			t.Fatal(err)
		}
		got := make(chan *Message, 10)
		s, err := r.Subscribe("a/#", SubscribeOptions{}, func(m *Message) { got <- m })
		if err != nil {
			t.Fatal(err)
		}
		if m := <-got; string(m.Payload) != "retained" || !m.Retain {
			t.Errorf("got %+v, want the retained message", m)
		}
		p := r.client("p")
		p.send(pub(packet.Message{Topic: "a/b", Payload: []byte("x"), QoS: 2, ContentType: "text",
			User: []packet.UserProperty{{Key: "k", Value: "v"}}}, 1))
		if x := expect[*packet.Ack](p); x.Code != packet.Success {
			t.Errorf("an in-process subscriber counts: %v", x)
		}
		if m := <-got; m.Topic != "a/b" || m.QoS != 2 || m.ContentType != "text" || len(m.User) != 1 {
			t.Errorf("got %+v, want topic a/b with QoS 2, its content type and one user property", m)
		}
		p.subscribe("b", 1)
		if err := r.Publish(ctx, Message{Topic: "b", Payload: []byte("y"), QoS: 1}); err != nil {
			t.Fatal(err)
		}
		if x := expect[*packet.Publish](p); string(x.Payload()) != "y" || x.QoS() != 1 {
			t.Errorf("got %v, want the payload y with QoS 1", x)
		}
		s.Close()
		if err := r.Publish(ctx, Message{Topic: "a/b"}); err != nil {
			t.Fatal(err)
		}
		select {
		case m := <-got:
			t.Errorf("after Close: %+v", m)
		default:
		}
		if err := r.Publish(ctx, Message{Topic: "a/+"}); err == nil {
			t.Error("a wildcard was published to")
		}
		if _, err := r.Subscribe("a/#/b", SubscribeOptions{}, func(*Message) {}); err == nil {
			t.Error("a bad filter was subscribed to")
		}
		if _, err := r.Subscribe("a", SubscribeOptions{}, nil); err == nil {
			t.Error("subscribed without a function")
		}
		r.stop()
		if err := r.Publish(ctx, Message{Topic: "a"}); !errors.Is(err, ErrClosed) {
			t.Errorf("after the end: %v", err)
		}
	})
}

// TestSlowInProcessSubscriber checks that messages that a slow subscriber misses are counted.
func TestSlowInProcessSubscriber(t *testing.T) {
	t.Parallel()
	var dropped atomic.Int32
	r := start(t, Options{SysInterval: -1, Queue: QueueOptions{MinRate: -1}, Events: Events{Dropped: func(_, _ string, why DropReason) {
		if why == DropSubscriber {
			dropped.Add(1)
		}
	}}})
	block := make(chan struct{})
	taken := make(chan struct{}, 100)
	s, err := r.Subscribe("t", SubscribeOptions{Queue: 2}, func(*Message) { taken <- struct{}{}; <-block })
	if err != nil {
		t.Fatal(err)
	}
	publish := func(i int) {
		if err := r.Publish(context.Background(), Message{Topic: "t", Payload: fmt.Append(nil, i)}); err != nil {
			t.Fatal(err)
		}
	}
	publish(0)
	<-taken
	for i := range 5 {
		publish(i)
	}
	if n := dropped.Load(); n != 3 {
		t.Errorf("%d dropped, want 3", n)
	}
	close(block)
	s.Close()
}

// The queue of a subscription that ends goes to the other members, or is counted.
func TestInProcessSubscriptionEnds(t *testing.T) {
	t.Parallel()
	for filter, lost := range map[string]uint64{"t": 2, "$share/g/t": 0} {
		r := start(t, Options{SysInterval: -1})
		block := make(chan struct{})
		taken := make(chan struct{}, 3)
		s, err := r.Subscribe(filter, SubscribeOptions{}, func(*Message) { taken <- struct{}{}; <-block })
		if err != nil {
			t.Fatal(err)
		}
		for i := range 3 {
			if err := r.Publish(t.Context(), Message{Topic: "t", Payload: fmt.Append(nil, i), QoS: 1}); err != nil {
				t.Fatal(err)
			}
		}
		<-taken
		other := r.client("other")
		other.subscribe(filter, 1)
		go func() {
			<-s.done
			close(block)
		}()
		s.Close()
		if lost == 0 {
			other.expectPayloads("1", "2")
		}
		if got := r.stats.drops[DropSessionEnded].Load(); got != lost {
			t.Errorf("%s: %d messages count as lost, want %d", filter, got, lost)
		}
	}
}

// A function that is busy while the broker shuts down still gets what was queued, such as the wills of the shutdown.
func TestInProcessSubscriptionFinishesItsQueue(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1})
	block := make(chan struct{})
	var got []string
	s, err := r.Subscribe("t", SubscribeOptions{NoRetained: true}, func(m *Message) {
		<-block
		got = append(got, string(m.Payload))
	})
	if err != nil {
		t.Fatal(err)
	}
	for i := range 3 {
		if err := r.Publish(t.Context(), Message{Topic: "t", Payload: fmt.Append(nil, i)}); err != nil {
			t.Fatal(err)
		}
	}
	r.stop()
	close(block)
	s.Close()
	if fmt.Sprint(got) != "[0 1 2]" {
		t.Errorf("got the messages %v, want 0 to 2", got)
	}
}

// TestInProcessRetainedOrder checks that a message published after Subscribe does not also arrive as a retained one.
func TestInProcessRetainedOrder(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1})
	retain := func(name, payload string) {
		if err := r.Publish(t.Context(), Message{Topic: name, Payload: []byte(payload), Retain: true}); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 1100 { // more than one step of the cursor
		retain(fmt.Sprint("a", i), "old")
	}
	published := make(chan struct{})
	got := make(chan string, 3)
	_, err := r.Subscribe("#", SubscribeOptions{}, func(m *Message) {
		<-published
		if m.Topic == "b" {
			got <- string(m.Payload)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	retain("b", "1")
	retain("b", "2")
	close(published)
	if order := <-got + <-got; order != "12" {
		t.Errorf("got the order %s, want 12", order)
	}
}

// After the broker has closed, Subscription.Close lets the function work on its queue for the grace time.
func TestInProcessCloseAfterShutdown(t *testing.T) {
	t.Parallel()
	for grace, want := range map[time.Duration]int{time.Minute: 5, 1500 * time.Millisecond: 2} {
		synctest.Test(t, func(t *testing.T) {
			b, err := New(Options{NoListeners: true, IO: "goroutine", ShutdownGrace: grace, Logger: slog.New(slog.DiscardHandler)})
			if err != nil {
				t.Fatal(err)
			}
			got := 0
			s, err := b.Subscribe("t", SubscribeOptions{}, func(*Message) {
				time.Sleep(time.Second)
				got++
			})
			if err != nil {
				t.Fatal(err)
			}
			for range 5 {
				if err := b.Publish(t.Context(), Message{Topic: "t", QoS: 1}); err != nil {
					t.Fatal(err)
				}
			}
			b.Close()
			s.Close()
			if got != want {
				t.Errorf("with a grace time of %v: got %d messages, want %d", grace, got, want)
			}
		})
	}
}

func TestInProcessIgnoredExpiry(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1})
	for range 2 {
		if err := r.Publish(t.Context(), Message{Topic: "t", Expiry: 60}); err != nil {
			t.Fatal(err)
		}
	}
	r.stop()
	if n := strings.Count(r.logs.String(), "HasExpiry"); n != 1 {
		t.Errorf("got %d warnings, want 1", n)
	}
}

func TestListenAfterClose(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1})
	r.stop()
	if _, err := r.Listen(Listener{URL: "tcp://127.0.0.1:0"}); !errors.Is(err, ErrClosed) {
		t.Errorf("got %v, want ErrClosed", err)
	}
}
