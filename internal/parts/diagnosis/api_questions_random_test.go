package diagnosis

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
)

// TestWhyOfRandomHistories compares the verdict with what the subscriber has really got.
func TestWhyOfRandomHistories(t *testing.T) {
	need.Long(t)
	t.Parallel()
	verdicts := map[string]int{}
	for seed := range uint64(50) {
		synctest.Test(t, func(t *testing.T) {
			s := newStage(t, &question{})
			h := randomHistory{stage: s, random: rand.New(rand.NewPCG(seed, 0)), publisher: s.connect(cleanHello("pub"))}
			for range 20 {
				h.step()
				d, err := new(API).why(asAdmin(t.Context()), s.server, &whyIn{Client: "sub", Topic: "a"})
				if err != nil {
					t.Fatal(err)
				}
				verdicts[d.Gets]++
				ready := h.subscriber != nil && h.subscribed
				got := s.read[h.last]
				fault := !ready || (h.last != "" && !got)
				if (d.Gets == "yes" && !got) || fault != (d.Gets == "no") {
					t.Fatalf("seed %d: %s\nready: %t, got the last: %t\n%s", seed, strings.Join(h.steps, "; "), ready, got, d.Text())
				}
			}
		})
	}
	if len(verdicts) != 4 {
		t.Errorf("the histories give only %v", verdicts)
	}
}

// randomHistory is one subscriber and one publisher of the topic "a".
type randomHistory struct {
	*stage
	random                *rand.Rand
	publisher, subscriber *actor // the subscriber is nil while it is away
	durable, subscribed   bool   // of its session
	last                  string // the last payload
	steps                 []string
}

func (h *randomHistory) step() {
	var did string
	q := packet.QoS(h.random.IntN(2))
	switch n := h.random.IntN(10); {
	case n < 3:
		h.last = fmt.Sprint(len(h.steps))
		m := packet.Message{Topic: "a", Payload: []byte(h.last), QoS: q, Retain: h.random.IntN(3) == 0}
		h.publisher.publish(m)
		did = fmt.Sprintf("publish QoS %d, retain %t", q, m.Retain)
	case h.subscriber == nil:
		hello := packet.Connect{Version: packet.V311, ClientID: "sub", CleanStart: h.random.IntN(3) == 0}
		h.subscriber, h.durable, h.subscribed = h.connect(hello), !hello.CleanStart, h.subscribed && h.durable && !hello.CleanStart
		did = fmt.Sprint("connect, durable ", h.durable)
	case n < 7:
		h.subscriber.subscribe("a", q)
		h.subscribed = true
		did = fmt.Sprintf("subscribe QoS %d", q)
	case n < 8:
		h.subscriber.send(&packet.Unsubscribe{ID: 999, Filters: []string{"a"}})
		h.subscribed = false
		did = "unsubscribe"
	default:
		h.subscriber.drop()
		h.subscriber = nil
		did = "drop"
	}
	h.steps = append(h.steps, did)
}
