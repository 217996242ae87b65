package broker

import (
	"errors"
	"slices"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/core/messagerule"
	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

func TestALaterMessageReplacesTheWaitingOnes(t *testing.T) {
	eachStore(t, func(t *testing.T, x *site) {
		privileged.OptionsOf(&x.o).Messages = messagerule.List{{Topics: []string{"tariff"}, Track: true, Latest: true}}
		x.start()
		x.absent("charger", "+")
		other := x.track(Message{Topic: "other", QoS: 1})
		first := x.track(Message{Topic: "tariff", QoS: 1, Retain: true})
		second := x.track(Message{Topic: "tariff", QoS: 1, Retain: true})
		x.expectOutcomes(first, "charger dropped replaced")
		if retained := x.nodes[0].retainedCopies(outcome.Selection{ID: second}); len(retained) != 1 {
			t.Errorf("got %d retained copies of the later message, want 1", len(retained))
		}

		unqueued := x.track(Message{Topic: "tariff"}) // the charger would get neither
		x.expectOutcomes(unqueued, "charger dropped offline")
		x.expectOutcomes(second, "charger waiting")
		if len(x.nodes) > 1 || privileged.Of(x.nodes[0].Broker).DataDir() != "" {
			x.restart()
		}
		last := x.track(Message{Topic: "tariff", QoS: 1, Retain: true})
		x.expectOutcomes(second, "charger dropped replaced")
		x.expectOutcomes(last, "charger waiting")
		x.expectOutcomes(other, "charger waiting")
	})
}

func TestABridgeIsARecipientAndASinkIsNot(t *testing.T) {
	eachStore(t, func(t *testing.T, x *site) {
		x.start()
		x.settle()
		for name, isBridge := range map[string]bool{"north": true, "database": false} {
			f := x.nodes[0].forward(ForwardPrefix + name)
			x.nodes[0].forwards.SetBridge(f.id, isBridge)
			filters := []store.ForwardFilter{{Filter: "cmd/#", QoS: 1}}
			if err := errors.Join(f.Reserve(1<<20), f.Subscribe(t.Context(), filters)); err != nil {
				t.Fatal(err)
			}
			f.Leave()
		}
		id := x.track(Message{Topic: "cmd/valve", QoS: 1})
		x.expectOutcomes(id, "$forward/north waiting")
		x.expectWithdrawal(outcome.Selection{ID: id}, false, outcome.Withdrawal{Count: 1})
		x.expectOutcomes(id, "$forward/north dropped withdrawn")
	})
}

func TestASleeperIsALaterSubscriberOfARetainedMessage(t *testing.T) {
	eachStore(t, func(t *testing.T, x *site) {
		x.start()
		p := x.connect(1, durable("sleeper"))
		p.subscribe("cmd/#", 0)
		x.drop(p)
		id := x.track(Message{Topic: "cmd/a", QoS: 1, Retain: true})
		x.expectOutcomes(id, "unmatched retained")
		p = x.connect(1, durable("sleeper"))
		p.subscribe("cmd/#", 0)
		expect[*packet.Publish](p)
		x.expectOutcomes(id, "unmatched retained, sleeper sent")
	})
}

func TestAForgottenSessionGetsOnlyAShareOfTheLedger(t *testing.T) {
	eachStore(t, func(t *testing.T, x *site) {
		privileged.OptionsOf(&x.o).Outcomes = outcome.Limits{MaxSize: 16 << 10}
		x.start()
		x.absent("forgotten", "cmd/#")
		x.absent("pump", "cmd/pump")
		for range 50 {
			x.track(Message{Topic: "cmd/valve", QoS: 1})
		}
		id := x.track(Message{Topic: "cmd/pump", QoS: 1})
		x.expectOutcomes(id, "forgotten dropped untracked uncertain, pump waiting")
		x.expectWithdrawal(outcome.Selection{ID: id}, true, outcome.Withdrawal{Count: 1, Untracked: 1})
		s, _ := x.nodes[0].Session("forgotten")
		if got := privileged.Of(x.nodes[0].Broker).CrowdingClients(); !slices.Equal(got, []string{"forgotten"}) || s.Queued != 51 {
			t.Errorf("%q have used up their shares, and %d messages wait; want forgotten, and 51", got, s.Queued)
		}
	})
}
