package serve

import (
	"context"
	"errors"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// TestTunnel checks who may speak MQTT through the API, and for how long.
func TestTunnel(t *testing.T) {
	t.Parallel()
	b := startFirstFile(t)
	page := b.log.await(t, `msg="serving HTTP" url=(https://[0-9.:]+)`)
	tokens := filepath.Join(b.data, "tokens")
	dial := func(caller *api.Caller, o client.Options) (*client.Client, error) {
		o.NoReconnect = true
		o.Dial = func(ctx context.Context, _, _ string) (net.Conn, error) { return caller.DialMQTT(ctx) }
		return dialPatiently(b.ctx, "unix:///ctl", o)
	}
	with := func(token string) *api.Caller {
		return api.Remote(page, token, &http.Transport{TLSClientConfig: b.trust})
	}
	reader, err := api.AddToken(tokens, "reader", api.Read)
	must(err)
	operator, err := api.AddToken(tokens, "operator", api.Operate)
	must(err)
	for token, want := range map[string]int{"": http.StatusUnauthorized, "guess": http.StatusUnauthorized, reader: http.StatusForbidden} {
		caller := api.Remote(page, token, &http.Transport{TLSClientConfig: b.trust, DisableKeepAlives: true})
		_, err := caller.DialMQTT(b.ctx)
		if p, _ := errors.AsType[api.Problem](err); p.Status != want {
			t.Errorf("token %q: got %v, want status %d", token, err, want)
		}
	}
	if c, err := dial(with(operator), client.Options{Username: "lamp"}); err == nil {
		c.Close()
		t.Error("a client can take the name of a user")
	}

	got := make(chan string, 10)
	remote, err := dial(with(operator), client.Options{})
	must(err)
	defer remote.Close()
	_, err = remote.Subscribe(b.ctx, func(m *client.Received) { got <- m.Topic }, client.Subscription{Filter: "home/#", QoS: 1})
	must(err)
	local, err := dial(api.Local(b.data), client.Options{})
	must(err)
	defer local.Close()
	publish := func(topic string) {
		_, err := local.Publish(b.ctx, &client.Message{Topic: topic, QoS: 1})
		must(err)
	}

	must(api.Local(b.data).Call(b.ctx, operation("reload"), nil, new(api.Reloaded))) // it checks all clients again
	publish("home/before")
	select {
	case <-got:
	case <-remote.Done():
		t.Fatalf("the subscriber has ended: %v", remote.Err())
	}
	must(api.RemoveToken(tokens, "operator"))
	publish("home/after")
	select {
	case topic := <-got:
		t.Errorf("a removed token has got %s", topic)
	case <-remote.Done():
	}
	if log := b.log.String(); !strings.Contains(log, "who=operator") {
		t.Errorf("the log does not say who has connected:\n%s", log)
	}
}
