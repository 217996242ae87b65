package mem

import (
	"fmt"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/storetest"
)

func open(l storetest.Limits) *Engine {
	return Open(Options{Limits: session.Limits{Messages: l.Messages, Bytes: l.Bytes, Policy: session.Policy(l.Policy),
		TotalMessages: l.TotalMessages}})
}

func TestContract(t *testing.T) {
	storetest.Run(t, func(_ testing.TB, l storetest.Limits) store.Engine { return open(l) })
}

// TestContractLate runs the contract tests with delayed completions.
func TestContractLate(t *testing.T) {
	storetest.Run(t, func(_ testing.TB, l storetest.Limits) store.Engine { return storetest.Async(open(l), 1) })
}

func message(t testing.TB, topic string, payload int) *packet.Publish {
	t.Helper()
	m, err := packet.NewPublish(&packet.Message{Topic: topic, Payload: make([]byte, payload), QoS: 1, Retain: true}, 0)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// TestRetainedLimits publishes retained messages one by one, and checks which ones are dropped and retained.
func TestRetainedLimits(t *testing.T) {
	type step struct {
		topic   string
		payload int
		dropped bool
		n       int
		bytes   int64
	}
	f := func(o Options, steps ...step) {
		t.Helper()
		dropped := false
		o.OnDrop = func(_ string, _ *packet.Publish, why store.Reason) { dropped = why == store.RetainedFull }
		e := Open(o)
		for i, s := range steps {
			dropped = false
			var want error
			if s.dropped {
				want = store.ErrNotRetained
			}
			if done, err := e.Publish(message(t, s.topic, s.payload), nil, store.Inbound{}, nil, 0); !done || err != want {
				t.Fatalf("step %d: %v %v", i, done, err)
			}
			got := step{s.topic, s.payload, dropped, e.Stats().Retained, e.Stats().RetainedBytes}
			if got != s {
				t.Errorf("step %d: %+v, want %+v", i, got, s)
			}
		}
	}
	f(Options{MaxRetained: 2},
		step{"a", 1, false, 1, 2}, step{"b", 1, false, 2, 4}, step{"c", 1, true, 2, 4},
		step{"a", 5, false, 2, 8}, step{"b", 0, false, 1, 6}, step{"c", 1, false, 2, 8})
	f(Options{MaxRetainedBytes: 10},
		step{"a", 4, false, 1, 5}, step{"b", 4, false, 2, 10}, step{"c", 1, true, 2, 10},
		step{"b", 3, false, 2, 9}, step{"b", 4, false, 2, 10}, step{"b", 5, false, 2, 11}, step{"b", 6, true, 1, 5},
		step{"b", 5, true, 1, 5}, step{"a", 9, false, 1, 10})
	f(Options{NoRetain: true}, step{"a", 4, false, 0, 0})
}

func TestPropertiesCountAsRetainedBytes(t *testing.T) {
	e := Open(Options{MaxRetainedBytes: 1500})
	for _, name := range []string{"a", "a", "b"} {
		m, err := packet.NewPublish(&packet.Message{Topic: name, Payload: []byte("x"), Correlation: make([]byte, 1000)}, 0)
		if err != nil {
			t.Fatal(err)
		}
		if stored, _ := e.SetRetained(m); stored != (name == "a") {
			t.Errorf("%s is retained: %v", name, stored)
		}
	}
	e.RemoveRetained("a")
	if left := e.Stats().WholeRetained(); left != 0 {
		t.Errorf("%d bytes are counted without a message", left)
	}
}

// TestOnDrop checks that every dropped message is reported with its reason.
func TestOnDrop(t *testing.T) {
	var got []string
	e := Open(Options{Limits: session.Limits{Messages: 1}, OnDrop: func(id string, m *packet.Publish, why store.Reason) {
		got = append(got, fmt.Sprintf("%s %s %d", id, m.Topic(), why))
	}})
	sink := &sink{}
	e.Claim(store.ClaimRequest{ClientID: "a", Expiry: 1}, sink)
	to := []store.Target{{To: sink.s, QoS: 1}}
	late, err := packet.NewPublish(&packet.Message{Topic: "late", Expiry: 1, HasExpiry: true}, 0)
	if err != nil {
		t.Fatal(err)
	}
	e.Publish(message(t, "first", 1), to, store.Inbound{}, nil, 0)
	e.Publish(late, to, store.Inbound{}, nil, 0)
	if n, more := sink.s.Next(make([]store.Delivery, 2), 100); n != 0 || more {
		t.Errorf("Next returned %d, %v; want 0, false", n, more)
	}
	if want := fmt.Sprint([]string{"a first 0", "a late 1"}); fmt.Sprint(got) != want {
		t.Errorf("told of %v, want %v", got, want)
	}
}

type sink struct{ s store.Session }

func (k *sink) Claimed(s store.Session, _ *store.State, _ error) { k.s = s }
func (k *sink) Ready()                                           {}

// TestQueueGivesMemoryBack checks that an empty queue releases its memory, and that a short queue does not grow.
func TestQueueGivesMemoryBack(t *testing.T) {
	e := Open(Options{})
	k := &sink{}
	e.Claim(store.ClaimRequest{ClientID: "a", Expiry: 1}, k)
	m := message(t, "a", 1)
	to := []store.Target{{To: k.s, QoS: 1}}
	buf := make([]store.Delivery, 10)
	for range 5000 {
		e.Publish(m, to, store.Inbound{}, nil, 0)
	}
	for more := true; more; {
		_, more = k.s.Next(buf, 0)
	}
	q := k.s.(*queue)
	if n := cap(q.items); n > 64 {
		t.Errorf("empty, with memory for %d", n)
	}
	e.Publish(m, to, store.Inbound{}, nil, 0)
	for range 50000 {
		e.Publish(m, to, store.Inbound{}, nil, 0)
		q.Next(buf[:1], 0)
	}
	if n := cap(q.items); n > 4096 {
		t.Errorf("one waits, with memory for %d", n)
	}
}

func BenchmarkPublishNext(b *testing.B) {
	e := Open(Options{Limits: session.Limits{Messages: 1000}})
	k := &sink{}
	e.Claim(store.ClaimRequest{ClientID: "a", Expiry: 1}, k)
	m := message(b, "a/b/c", 64)
	to := []store.Target{{To: k.s, QoS: 1}}
	buf := make([]store.Delivery, 32)
	b.ReportAllocs()
	for b.Loop() {
		e.Publish(m, to, store.Inbound{Redelivery: true}, nil, 0)
		k.s.Next(buf, 0)
	}
}
