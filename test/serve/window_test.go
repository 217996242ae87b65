package serve

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/observe/diagnose"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestDefaultWindowDuringAGatewayStart sends the discovery messages of a large zigbee2mqtt to blocked subscribers, on
// the generated configuration.
func TestDefaultWindowDuringAGatewayStart(t *testing.T) {
	t.Parallel()
	const messages = 4000
	b := startFirstFile(t)
	url := b.log.await(t, `msg=listening url=(tls://[0-9.:]+)`)
	var user struct{ Password string }
	must(api.Local(b.data).Call(b.ctx, operation("user-add"), values{"user": "app", "kind": "app"}, &user))
	connect := func(o client.Options) *client.Client {
		o.Username = "app"
		o.Password = []byte(user.Password)
		o.TLS = b.trust
		o.NoReconnect = true
		c, err := dialPatiently(b.ctx, url, o)
		must(err)
		t.Cleanup(func() { c.Close() })
		return c
	}
	subscribers := []struct {
		client.Options
		limited bool
	}{
		{client.Options{ClientID: "clean", Version: packet.V311}, true},
		{client.Options{ClientID: "persistent", Version: packet.V311, SessionExpiry: time.Hour}, true},
		{client.Options{ClientID: "announced", Version: packet.V5, ReceiveMaximum: 65535}, false},
	}
	blocked := make(chan struct{})
	unblock := sync.OnceFunc(func() { close(blocked) })
	defer unblock()
	received := map[string]chan string{}
	for _, s := range subscribers {
		topics := make(chan string, messages)
		received[s.ClientID] = topics
		_, err := connect(s.Options).Subscribe(b.ctx, func(m *client.Received) {
			<-blocked
			topics <- m.Topic
		}, client.Subscription{Filter: "discovery/#", QoS: 1})
		must(err)
	}
	gateway := connect(client.Options{ClientID: "gateway"})
	for i := range messages {
		m := &packet.Message{Topic: fmt.Sprint("discovery/", i), Payload: make([]byte, 700), QoS: 1, Retain: true}
		must(gateway.PublishAsync(b.ctx, m, nil))
	}

	for _, s := range subscribers {
		hint := b.awaitWaitingHint(t, s.ClientID, "discovery/#")
		if strings.Contains(hint, "limits.default_inflight allows 20 ") != s.limited {
			t.Errorf("%s: got the hint %q, want that it names the setting: %v", s.ClientID, hint, s.limited)
		}
	}
	unblock()
	for id, topics := range received {
		for i := range messages {
			if got, want := wait.Receive(t, "a message to "+id, topics), fmt.Sprint("discovery/", i); got != want {
				t.Fatalf("%s: got %s, want %s", id, got, want)
			}
		}
	}
}

// awaitWaitingHint returns the hint of `why` about messages that wait for a full window.
func (b firstBroker) awaitWaitingHint(t *testing.T, clientID, filter string) (hint string) {
	t.Helper()
	wait.Until(t, "messages wait for "+clientID, func() bool {
		var d diagnose.Delivery
		must(api.Local(b.data).Call(b.ctx, operation("why"), values{"client": clientID, "topic": filter}, &d))
		for _, r := range d.Reasons {
			if r.Reason == "waiting" {
				hint = r.Hint
			}
		}
		return hint != ""
	})
	return hint
}
