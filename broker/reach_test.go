package broker

import (
	"testing"

	"github.com/myelin-mqtt/myelin/internal/core/ownclient"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/core/snapshot"
	"github.com/myelin-mqtt/myelin/packet"
)

func (x *site) expectReach(what, name string, q packet.QoS, want snapshot.Reach) {
	x.t.Helper()
	x.settle()
	m := Message{Topic: name, Payload: []byte("on"), QoS: q}
	got, err := privileged.Of(x.nodes[0].Broker).PublishAndCount(x.t.Context(), m, snapshot.Origin{})
	if err != nil || got != want {
		x.t.Errorf("%s: got %+v, %v, want %+v", what, got, err, want)
	}
}

func TestPublishCountsClients(t *testing.T) {
	eachSite(t, []int{0, 1, 3}, func(t *testing.T, x *site) {
		x.start()
		inProcess, err := x.nodes[0].Subscribe("#", SubscribeOptions{}, func(*Message) {})
		if err != nil {
			t.Fatal(err)
		}
		defer inProcess.Close()
		x.connect(1, packet.Connect{ClientID: ownclient.NewCtl()}).subscribe("#", 0)
		x.expectReach("only Myelin's own", "t", 0, snapshot.Reach{})

		offline := x.connect(1, durable("offline"))
		offline.subscribe("t", 1)
		offline.subscribe("$share/g/job", 1)
		x.drop(offline)
		x.expectReach("QoS 0 for an offline client", "t", 0, snapshot.Reach{})
		x.expectReach("QoS 1 for an offline client", "t", 1, snapshot.Reach{Queued: 1})
		x.expectReach("QoS 0 for an offline member", "job", 0, snapshot.Reach{})
		x.expectReach("QoS 1 for an offline member", "job", 1, snapshot.Reach{Queued: 1})

		x.connect(0, packet.Connect{ClientID: "near"}).subscribe("t", 0)
		far := x.connect(2, durable("far"))
		far.subscribe("t", 1)
		far.subscribe("t/#", 1)
		x.expectReach("QoS 0", "t", 0, snapshot.Reach{Sent: 2})
		x.expectReach("QoS 1", "t", 1, snapshot.Reach{Sent: 2, Queued: 1})

		x.connect(1, packet.Connect{ClientID: "first"}).subscribe("$share/g/work", 1)
		x.connect(2, packet.Connect{ClientID: "second"}).subscribe("$share/g/work", 1)
		x.expectReach("a shared subscription", "work", 1, snapshot.Reach{Sent: 1})
	})
}

func TestPublishDoesNotCountFullQueues(t *testing.T) {
	for policy, second := range map[QueuePolicy]snapshot.Reach{DropOldest: {Queued: 1}, DropNew: {}} {
		for _, q := range []packet.QoS{0, 1} {
			eachSite(t, []int{0, 1, 3}, func(_ *testing.T, x *site) {
				x.o.Queue = QueueOptions{MaxMessages: 1, Policy: policy, QoS0: true}
				x.start()
				p := x.connect(1, durable("offline"))
				p.subscribe("t", 1)
				x.drop(p)
				x.expectReach("an empty queue", "t", q, snapshot.Reach{Queued: 1})
				x.expectReach("a full queue", "t", q, second)
			})
		}
	}
}
