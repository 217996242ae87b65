package broker

import (
	"fmt"
	"runtime"
	"sync/atomic"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
)

// expensiveRules is an Authorizer whose decisions about the client "busy" are expensive. The first one waits
// until go is closed.
type expensiveRules struct {
	began, goOn chan struct{}
	busy        atomic.Int32 // decisions about the client "busy"
	before      atomic.Int32 // those before the first one about another client
	free        bool         // they cost nothing
}

func (d *expensiveRules) Epoch() uint32 { return 1 }

func (d *expensiveRules) Access(q *AccessRequest, _ func()) Decision {
	if q.Client.ID != "busy" {
		d.before.CompareAndSwap(-1, d.busy.Load())
		return Allow
	}
	if !d.free {
		q.Work = maxWorkPerFeed + 2000
	}
	if d.busy.Add(1) == 1 {
		close(d.began)
		<-d.goOn
	}
	if q.Topic == "no" {
		return Deny
	}
	return Allow
}

// TestFanOutTakesTurns checks that a client with many subscribers does not block others on its loop.
func TestFanOutTakesTurns(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("clients share a loop with the reactor only")
	}
	const many, subscribers = 1000, 200
	d := &expensiveRules{began: make(chan struct{}), goOn: make(chan struct{}), free: true}
	d.before.Store(-1)
	r := start(t, Options{IO: "reactor", Loops: 1, SysInterval: -1, Authorizer: d})
	for range subscribers {
		s, err := r.Subscribe("new/#", SubscribeOptions{}, func(*Message) {})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
	}
	busy, other := r.client("busy"), r.client("other")
	var publishes []packet.Packet
	for i := range many {
		publishes = append(publishes, message(fmt.Sprint("new/", i), "", 0, 0))
	}
	busy.send(publishes...)
	<-d.began
	other.send(message("a", "", 0, 0))
	close(d.goOn)
	eventually(t, "all decisions", func() bool { return d.busy.Load() == many && d.before.Load() >= 0 })
	if n, most := int(d.before.Load()), maxWorkPerFeed/(subscribers/deliveriesPerWork)+1; n > 2*most {
		t.Errorf("%d messages to %d subscribers came before the other client's", n, subscribers)
	}
}

// TestExpensiveDecisionsTakeTurns checks that a client whose packets need expensive access rules does not block others
// on its loop.
func TestExpensiveDecisionsTakeTurns(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("clients share a loop with the reactor only")
	}
	const many = 500
	var publishes []packet.Packet
	subscribe := &packet.Subscribe{ID: 1}
	for i := range many {
		publishes = append(publishes, message(fmt.Sprint("new/", i), "", 0, 0))
		filter := fmt.Sprint("new/", i)
		if i%100 == 7 {
			filter = "no"
		}
		subscribe.Filters = append(subscribe.Filters, packet.Subscription{Filter: filter})
	}
	for name, packets := range map[string][]packet.Packet{"publish": publishes, "subscribe": {subscribe}} {
		t.Run(name, func(t *testing.T) {
			d := &expensiveRules{began: make(chan struct{}), goOn: make(chan struct{})}
			d.before.Store(-1)
			r := start(t, Options{IO: "reactor", Loops: 1, SysInterval: -1, Authorizer: d})
			busy, other := r.client("busy"), r.client("other")
			busy.send(packets...)
			<-d.began
			other.send(message("a", "", 0, 0))
			close(d.goOn)
			eventually(t, "all decisions", func() bool { return d.busy.Load() == many && d.before.Load() >= 0 })
			if n := d.before.Load(); n > 5 {
				t.Errorf("%d expensive decisions came before the other client's", n)
			}
			if name == "subscribe" {
				for i, code := range expect[*packet.Suback](busy).Codes {
					if code.Failed() != (i%100 == 7) {
						t.Errorf("filter %d: %v", i, code)
					}
				}
			}
			busy.send(&packet.Pingreq{})
			expect[*packet.Pingresp](busy)
			if n := d.busy.Load(); n != many {
				t.Errorf("%d decisions", n)
			}
		})
	}
}
