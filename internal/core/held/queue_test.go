package held

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// model is a broker with one durable client. It numbers its messages from 1, and uses the number as the LSN.
type model struct {
	t     *testing.T
	queue Queue[uint64]

	last     uint64           // the number of the last message
	inStore  []store.Delivery // not fetched yet
	inMemory []uint64         // messages with QoS 1 that wait for the window
	window   int              // the free places in the window

	unsent      map[uint64]bool // true: the message may overtake stored messages while the window is full
	subscribing bool
	subscribeAt uint64 // the last message before the SUBSCRIBE
}

func (m *model) WindowFull() bool  { return m.window == 0 }
func (m *model) HasQueued() bool   { return len(m.inMemory) > 0 }
func (m *model) AwaitsStore() bool { return false }
func (m *model) StoreQueued() int  { return len(m.inStore) }

func (m *model) StoreTail() uint64 {
	if len(m.inStore) == 0 {
		return 0
	}
	return m.inStore[len(m.inStore)-1].LSN + 1
}

func newMessage(t *testing.T, m packet.Message) *packet.Publish {
	t.Helper()
	p, err := packet.NewPublish(&m, 0)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func (m *model) publish(r *rand.Rand) {
	m.last++
	p := newMessage(m.t, packet.Message{Topic: strconv.Itoa(r.IntN(3)), Payload: make([]byte, r.IntN(50))})
	if r.IntN(2) == 0 {
		m.unsent[m.last] = false
		m.inStore = append(m.inStore, store.Delivery{Msg: p, LSN: m.last, QoS: packet.QoS(r.IntN(2))})
		return
	}
	bypass := r.IntN(2) == 0
	m.unsent[m.last] = !bypass
	m.queue.AddDirect(Direct[uint64]{Msg: p, Tail: m.StoreTail(), Options: m.last, Bypass: bypass})
}

// send checks the order of a message that goes to the client.
func (m *model) send(number uint64, q packet.QoS) {
	if q > 0 && m.window == 0 {
		m.inMemory = append(m.inMemory, number)
		return
	}
	mayOvertake, unsent := m.unsent[number]
	if !unsent {
		m.t.Fatalf("message %d is sent twice, want once", number)
	}
	if m.subscribing && number > m.subscribeAt {
		m.t.Fatalf("message %d is sent during a SUBSCRIBE, want only messages up to %d", number, m.subscribeAt)
	}
	delete(m.unsent, number)
	for older := range m.unsent {
		excused := mayOvertake && m.window == 0
		if older < number && !excused {
			m.t.Fatalf("message %d is sent, want message %d first", number, older)
		}
	}
	m.window -= int(q)
}

func (m *model) release(idle bool) {
	if idle {
		m.queue.FinishSubscribe(m)
	}
	for from := m.queue.Next(m, idle); from != None; from = m.queue.Next(m, idle) {
		if oldest := m.queue.Oldest(); from != oldest {
			m.t.Fatalf("the next message has source %d, want source %d of the oldest message", from, oldest)
		}
		if from == FromDirect {
			m.send(m.queue.PopDirect().Options, 0)
		} else {
			d := m.queue.PopStored()
			m.send(d.LSN, d.QoS)
		}
	}
}

// pump fetches up to limit messages from the store.
func (m *model) pump(limit int) {
	m.release(false)
	if !m.queue.Blocked() {
		fetched := m.inStore[:min(limit, m.window, len(m.inStore))]
		m.inStore = m.inStore[len(fetched):]
		for _, d := range fetched {
			m.queue.Reach(d.LSN)
			m.release(false)
			if !m.queue.OfferStored(m, &d, 0) {
				m.send(d.LSN, d.QoS)
			}
		}
	}
	m.release(true)
}

func (m *model) acknowledge() {
	m.window++
	if m.HasQueued() {
		number := m.inMemory[0]
		m.inMemory = m.inMemory[1:]
		m.send(number, 1)
	}
}

// advanceSubscribe begins a SUBSCRIBE, or ends it if its retained messages may be sent.
func (m *model) advanceSubscribe() {
	if !m.subscribing {
		m.queue.BeginSubscribe(m)
		m.subscribing = true
		m.subscribeAt = m.last
		return
	}
	if !m.queue.OlderSent(m) {
		return
	}
	for number := range m.unsent {
		if number <= m.subscribeAt {
			m.t.Fatalf("retained messages may be sent, want message %d first", number)
		}
	}
	m.queue.Found(false)
	m.queue.EndSearch()
	m.subscribing = false
	m.release(true)
}

func (m *model) checkInvariants() {
	messages := m.queue.Messages()
	want := 0
	for _, p := range messages {
		want += memoryOf(p)
	}
	if got := m.queue.Bytes(); got != want {
		m.t.Fatalf("the queue counts %d bytes, want %d", got, want)
	}
	for topic, updates := range m.queue.updates {
		if !m.subscribing || !slices.Contains(messages, updates.oldest().message) {
			m.t.Fatalf("topic %s has an update, want only updates that are held for a SUBSCRIBE", topic)
		}
	}
}

func TestEachMessageIsSentOnceAndInOrder(t *testing.T) {
	for seed := range uint64(500) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			m := &model{t: t, unsent: map[uint64]bool{}}
			for range 200 {
				switch r.IntN(8) {
				case 0:
					m.acknowledge()
				case 1:
					m.advanceSubscribe()
				case 2, 3, 4:
					m.pump(r.IntN(4))
				default:
					m.publish(r)
				}
				m.checkInvariants()
			}
			for range m.last + 1 {
				m.acknowledge()
				m.pump(1)
				if m.subscribing {
					m.advanceSubscribe()
				}
			}
			if len(m.unsent) > 0 || !m.queue.Done() {
				t.Errorf("%d messages are unsent and Done is %t, want 0 and true", len(m.unsent), m.queue.Done())
			}
		})
	}
}

func TestRetainedStateNeverGoesBackwards(t *testing.T) {
	value := func(payload string) *packet.Publish {
		return newMessage(t, packet.Message{Topic: "state", Payload: []byte(payload), Retain: true})
	}
	earlier := value("1")
	current := value("2")
	for name, test := range map[string]struct {
		updates []*packet.Publish
		want    *packet.Publish
	}{
		"unchanged":             {nil, current},
		"changed twice":         {[]*packet.Publish{earlier, current}, earlier},
		"removed and set again": {[]*packet.Publish{value(""), current}, nil},
	} {
		var m model
		m.queue.BeginSubscribe(&m)
		for _, p := range test.updates {
			m.queue.AddDirect(Direct[uint64]{Msg: p})
		}
		if got := m.queue.SendsFirst(current, 0, 0, math.MaxUint64, 0); got != test.want {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}
}
