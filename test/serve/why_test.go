package serve

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/observe/diagnose"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// aMissedMessageIsExplained has the subscriber at the first node and the publisher at the second, and asks the third.
func aMissedMessageIsExplained(t *testing.T, s *site) {
	var d diagnose.Delivery
	await := func(what string, f func() bool) {
		t.Helper()
		wait.NoError(t, what, func() error {
			if !f() {
				return fmt.Errorf("the last answer is %+v", d)
			}
			return nil
		})
	}
	question := values{"client": "sleeper", "topic": "door"}
	says := func(want ...string) func() bool {
		return func() bool {
			d = diagnose.Delivery{}
			o := operation("why")
			err := api.Local(s.dataOf(2)).Call(s.ctx, o, question, &d)
			got := []string{d.Gets}
			for _, r := range d.Reasons {
				got = append(got, r.Reason)
			}
			return err == nil && strings.Join(got, ", ") == strings.Join(want, ", ")
		}
	}
	publisher := s.dial(1, "watcher", client.Options{ClientID: "door"})
	count := 0
	send := func(from *client.Client, topic string) {
		if _, err := from.Publish(s.ctx, &client.Message{Topic: topic, Payload: fmt.Append(nil, count)}); err != nil {
			t.Fatal(err)
		}
	}
	publish := func() {
		count++
		send(publisher, "door")
	}
	sleeper := client.Options{ClientID: "sleeper", SessionExpiry: time.Hour}
	c := s.dial(0, "watcher", sleeper)
	if _, err := c.Subscribe(s.ctx, func(*client.Received) {}, client.Filter("door", 1)); err != nil {
		t.Fatal(err)
	}
	await("nothing published", says("unknown", "nothing published", "subscribed"))
	await("the delivery", func() bool { publish(); return says("yes", "delivered", "subscribed")() })

	var steps logged
	stop := background.Start(s.ctx, func(ctx context.Context) {
		o := operation("trace")
		_ = api.Local(s.dataOf(1)).Copy(ctx, o, values{"topic": "door"}, &steps) // it ends with ctx
	})
	defer stop()
	routed := map[int]string{1: "to sleeper\n", 3: "to sleeper (at node n0)\n"}[len(s.nodes)]
	await("the route", func() bool { publish(); return strings.Contains(steps.String(), routed) })
	if err := c.Disconnect(s.ctx); err != nil {
		t.Fatal(err)
	}
	await("the trace", func() bool { publish(); return strings.Contains(steps.String(), "to sleeper: the client is offline") })
	await("the missed message", says("no", "qos 0", "absent"))

	wrong := client.Options{ClientID: "sleeper", Username: "unknown", Password: []byte("x"), NoReconnect: true}
	withReason := regexp.MustCompile(`^wrong user name or password; .* \(.+\)`)
	await("the true reason of a refusal", func() bool {
		if _, err := dialPatiently(s.ctx, s.nodes[0].url, wrong); err == nil {
			t.Fatal("an unknown user is connected")
		}
		return says("no", "connection refused", "qos 0", "absent")() && withReason.MatchString(d.Reasons[0].Text)
	})

	question = values{"client": "bell", "topic": "ring"}
	bell := s.dial(0, "watcher", client.Options{ClientID: "bell"})
	if _, err := bell.Subscribe(s.ctx, func(*client.Received) {}, client.Filter("ring", 0)); err != nil {
		t.Fatal(err)
	}
	await("the sources at two nodes", func() bool {
		count++
		send(publisher, "ring")
		send(bell, "ring")
		return says("yes", "delivered", "two sources", "subscribed")()
	})
}
