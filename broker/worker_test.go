package broker

import (
	"bytes"
	"fmt"
	"runtime"
	"sync/atomic"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/core/transport"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// expensiveRules is an Authorizer whose decisions about the client "busy" are expensive. The first one waits
// until go is closed.
type expensiveRules struct {
	began, goOn chan struct{}
	busy        atomic.Int32 // decisions about the client "busy"
	before      atomic.Int32 // those before the first one about another client
}

func (d *expensiveRules) Epoch() uint32 { return 1 }

func (d *expensiveRules) Access(q *AccessRequest, _ func()) Decision {
	if q.Client.ID != "busy" {
		d.before.CompareAndSwap(-1, d.busy.Load())
		return Allow
	}
	q.Work = maxWorkPerFeed + 2000
	if d.busy.Add(1) == 1 {
		close(d.began)
		<-d.goOn
	}
	if q.Topic == "no" {
		return Deny
	}
	return Allow
}

// TestFanOutTakesTurns checks that a client with many subscribers gives up its loop after a bounded number of messages.
// TestExpensiveDecisionsTakeTurns checks that other clients get their turn then.
func TestFanOutTakesTurns(t *testing.T) {
	t.Parallel()
	const subscribers = 25 * deliveriesPerWork
	const most = maxWorkPerFeed/(subscribers/deliveriesPerWork) + 1
	r := start(t, Options{IO: "goroutine", SysInterval: -1})
	for range subscribers {
		s, err := r.Subscribe("t", SubscribeOptions{}, func(*Message) {})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
	}
	r.waitUntilLoopIdle(r.client("busy"))
	tt := r.net.Borrow()
	defer r.net.Return(tt)
	publish := message("t", "", 0, 0).Append(nil, packet.V5)
	used, err := (&handler{r.Broker}).Feed(tt, r.online("busy"), bytes.Repeat(publish, 2*most))
	if n := used / len(publish); err != transport.ErrYield || n > most {
		t.Errorf("got %v after %d messages to %d subscribers, want %v after %d at most", err, n, subscribers, transport.ErrYield, most)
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
			busy := r.client("busy")
			other := r.client("other")
			busy.send(packets...)
			<-d.began
			other.send(message("a", "", 0, 0))
			close(d.goOn)
			wait.Until(t, "all decisions", func() bool { return d.busy.Load() == many && d.before.Load() >= 0 })
			if n := d.before.Load(); n > 5 {
				t.Errorf("%d expensive decisions came before the other client's", n)
			}
			if name == "subscribe" {
				for i, code := range expect[*packet.Suback](busy).Codes {
					if code.Failed() != (i%100 == 7) {
						t.Errorf("filter %d: %v, want a failure only for filters 7, 107 and so on", i, code)
					}
				}
			}
			busy.send(&packet.Pingreq{})
			expect[*packet.Pingresp](busy)
			if n := d.busy.Load(); n != many {
				t.Errorf("got %d decisions, want %d", n, many)
			}
		})
	}
}
