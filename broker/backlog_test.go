package broker

import (
	"testing"

	"github.com/myelin-mqtt/myelin/internal/core/held"
	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// hastyQueue has one message. If it can lock its session, it moves the message to the window before it answers, as a
// loop may do at any time.
type hastyQueue struct {
	store.Session
	s *session
	m *packet.Publish
}

func (q hastyQueue) Queued() (messages, bytes int) {
	if !q.s.mu.TryLock() {
		return 1, int(store.MessageSize(q.m))
	}
	defer q.s.mu.Unlock()
	q.s.out.Send.Send(qos.Slot{Msg: q.m, QoS: 1})
	return 0, 0
}

// A backlog of 0 tells an operator that a queue may be deleted, so no message may be missing on its way.
func TestBacklogHasEachMessage(t *testing.T) {
	t.Parallel()
	m, err := packet.NewPublish(&Message{Topic: "a", Payload: []byte("bc"), QoS: 1}, 0)
	if err != nil {
		t.Fatal(err)
	}
	b, err := New(Options{NoListeners: true})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	for name, put := range map[string]func(*session){
		"leaving the store": func(s *session) { s.store = hastyQueue{s: s, m: m} },
		"held":              func(s *session) { s.ensureHeld().AddDirect(held.Direct[sendOptions]{Msg: m, QoS: 1}) },
	} {
		holder := func() *session {
			s := newSession("x")
			s.ensureLive()
			put(s)
			return s
		}
		if i := b.info(holder(), nil); i.Queued+i.Inflight != 1 || i.Bytes != 3 {
			t.Errorf("%s: the session has %d messages and %d bytes, want 1 and 3", name, i.Queued+i.Inflight, i.Bytes)
		}
		if q := holder().queueSize(); q.Messages != 1 || q.Bytes != 3 {
			t.Errorf("%s: the queue has %d messages and %d bytes, want 1 and 3", name, q.Messages, q.Bytes)
		}
	}
}
