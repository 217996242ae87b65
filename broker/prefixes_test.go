package broker

import (
	"slices"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
)

func TestSubscriptionsWithPrefixesOfEMQXAreRefused(t *testing.T) {
	eachSite(t, []int{0, 3}, func(t *testing.T, x *site) {
		x.start()
		p := x.reader("worker", "", 0)
		request := packet.Subscribe{ID: 1}
		var want []packet.Reason
		for code, filters := range map[packet.Reason][]string{
			packet.TopicFilterInvalid: {"$queue/a", "$q/a", "$stream/log/a", "$s/0/a", "$exclusive/a", "$events/#"},
			packet.Success:            {"$queues/a", "a/$queue/b", "$delayed/#", "$share/g/$events/#"},
		} {
			for _, filter := range filters {
				request.Filters = append(request.Filters, packet.Subscription{Filter: filter})
				want = append(want, code)
			}
		}
		p.send(&request)
		if got := expect[*packet.Suback](p).Codes; !slices.Equal(got, want) {
			t.Errorf("%v: got %v, want %v", request.Filters, got, want)
		}
	})
}

func TestADelayedMessageIsRefusedUnlessSomebodySubscribesToIt(t *testing.T) {
	eachSite(t, []int{0, 1, 3}, func(t *testing.T, x *site) {
		x.start()
		everything := x.reader("everything", "#", 0)
		p := x.connect(0, packet.Connect{ClientID: "app", CleanStart: true})
		m := packet.Message{Topic: "$delayed/5/lamp", Payload: []byte("off")}
		if got := p.publish(m); got != packet.NotAuthorized {
			t.Errorf("without a subscriber: got %v, want %v", got, packet.NotAuthorized)
		}
		if got := x.nodes[0].stats.drops[DropDenied].Load(); got != 1 {
			t.Errorf("%d messages are counted, want 1", got)
		}

		timer := x.reader("timer", "$delayed/#", 3600)
		x.settle()
		if got := p.publish(m); got != packet.Success {
			t.Errorf("with a subscriber: got %v, want %v", got, packet.Success)
		}
		expect[*packet.Publish](timer)
		everything.quiet()
	})
}
