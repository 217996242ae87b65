package forward_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/forward"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/inprocess"
	"github.com/myelin-mqtt/myelin/test/pki"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// siteLogin admits only the user site with the password secret.
type siteLogin struct{}

func (siteLogin) Auth(r *broker.AuthRequest, done func(broker.AuthAnswer)) {
	if r.Client.Username != "site" || string(r.Password) != "secret" {
		done(broker.AuthAnswer{Code: packet.BadUserNameOrPassword})
		return
	}
	done(broker.AuthAnswer{})
}

// collect returns the topics and the QoS of the messages that match a filter.
func collect(t *testing.T, b *broker.Broker, filter string) <-chan string {
	t.Helper()
	got := make(chan string, 100)
	s, err := b.Subscribe(filter, broker.SubscribeOptions{}, func(m *broker.Message) { got <- fmt.Sprintf("%s %d", m.Topic, m.QoS) })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return got
}

func publish(t *testing.T, b *broker.Broker, m broker.Message) {
	t.Helper()
	if err := b.Publish(t.Context(), m); err != nil {
		t.Fatal(err)
	}
}

func openBridge(t *testing.T, b *broker.Broker, o forward.BridgeOptions) *forward.Bridge {
	t.Helper()
	br, err := forward.OpenBridge(t.Context(), b, "up", o)
	if err != nil {
		t.Fatal(err)
	}
	return br
}

func TestBridgeForwardsBothWaysAfterARestart(t *testing.T) {
	t.Parallel()
	ca := pki.New(t.TempDir(), "ca")
	central, url := inprocess.Start(t, broker.Options{Authenticator: siteLogin{}},
		broker.Listener{URL: "tls://127.0.0.1:0", TLS: &tls.Config{Certificates: []tls.Certificate{ca.Server("127.0.0.1").TLS}}})
	readings := collect(t, central, "sites/7/out/#")
	o := forward.BridgeOptions{
		URLs: []string{url}, Username: "site", Password: "secret", TLS: &tls.Config{RootCAs: pki.Pool(ca)},
		Out: []forward.Rule{{Local: "out/#", Remote: "sites/7/out/#"}},
		In:  []forward.Rule{{Remote: "in/#"}}, Except: []string{"out/private"},
	}
	dir := t.TempDir()
	b, stop := newBroker(t, dir)
	br := openBridge(t, b, o)
	identity := privileged.Of(b).Identity()
	publish(t, b, broker.Message{Topic: "out/a", QoS: 2})
	if s := br.Status(); s.Up || s.Queued != 1 {
		t.Errorf("before Run: got %+v, want one queued message", s)
	}
	stop()

	b, stop = newBroker(t, dir)
	br = openBridge(t, b, o)
	if got := privileged.Of(b).Identity(); got != identity {
		t.Errorf("the broker's identity is %s after a restart, want %s", got, identity)
	}
	commands := collect(t, b, "in/#")
	ended := make(chan error, 1)
	go func() { ended <- br.Run(t.Context()) }()
	publish(t, b, broker.Message{Topic: "out/private", QoS: 1})
	publish(t, b, broker.Message{Topic: "out/b"})
	for _, want := range []string{"sites/7/out/a 2", "sites/7/out/b 1"} {
		if got := wait.Receive(t, "a reading", readings); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	publish(t, central, broker.Message{Topic: "in/c", QoS: 2})
	if got := wait.Receive(t, "a command", commands); got != "in/c 2" {
		t.Errorf("got %s, want in/c 2", got)
	}
	wait.Until(t, "the status", func() bool {
		s := br.Status()
		return s.Up && s.Queued == 0 && s.Sent == 2 && s.Received == 1
	})
	if br.Run(t.Context()) == nil || br.Delete() == nil {
		t.Error("a running bridge was run again or deleted")
	}
	stop()
	if err := wait.Receive(t, "the end of Run", ended); err != broker.ErrClosed || br.Status().Up {
		t.Errorf("got %v and %+v, want ErrClosed and a bridge that is down", err, br.Status())
	}
}

func TestBridgeReportsRefusals(t *testing.T) {
	t.Parallel()
	refuse := func(*broker.Client, *broker.Message) packet.Reason { return packet.NotAuthorized }
	_, url := inprocess.Start(t, broker.Options{Authenticator: siteLogin{}, OnPublish: refuse}, broker.Listener{URL: "tcp://127.0.0.1:0"})
	var password atomic.Value
	password.Store("old")
	b, _ := newBroker(t, "")
	br := openBridge(t, b, forward.BridgeOptions{
		URLs: []string{url}, Username: "site", Both: []forward.Rule{{Local: "#"}},
		GetPassword: func() (string, error) { return password.Load().(string), nil },
	})
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- br.Run(ctx) }()
	wait.Until(t, "the refusal", func() bool { return strings.Contains(br.Status().Error, "0x86") })
	password.Store("secret")
	publish(t, b, broker.Message{Topic: "a", QoS: 1})
	wait.Until(t, "a dead letter", func() bool { return br.Status().Rejected == 1 })
	if all, err := br.Rejected(ctx); err != nil || len(all) != 1 || all[0].Message.Topic != "a" {
		t.Errorf("got %+v and %v, want the message on a", all, err)
	}
	cancel()
	if err := wait.Receive(t, "the end of Run", ended); err != context.Canceled {
		t.Errorf("got %v, want the error of the context", err)
	}
	if err := br.Delete(); err != nil || len(b.Forwards()) > 0 {
		t.Errorf("left: %v, %v", b.Forwards(), err)
	}
}

func TestQueueSize(t *testing.T) {
	t.Parallel()
	const size = 8 << 10
	b, _ := newBroker(t, t.TempDir())
	q, err := forward.Options{MaxQueued: size}.Open(t.Context(), b, "out", []string{"a"})
	if err != nil {
		t.Fatal(err)
	}
	br := openBridge(t, b, forward.BridgeOptions{URLs: []string{"tcp://127.0.0.1:1"}, Out: []forward.Rule{{Local: "b"}}, MaxQueued: size})
	for name, status := range map[string]func() forward.Status{"a": q.Status, "b": br.Status} {
		for range 20 {
			err := b.Publish(t.Context(), broker.Message{Topic: name, Payload: make([]byte, 1000), QoS: 1})
			if err != nil && !errors.Is(err, broker.ErrQuota) {
				t.Fatal(err)
			}
		}
		if s := status(); s.MaxQueued != size || s.QueuedBytes > size || s.Queued == 0 || len(s.Dropped) == 0 {
			t.Errorf("%s: got %+v, want a full queue of %d bytes, and drops", name, s, size)
		}
	}
}

func TestBridgeRefusesBadOptions(t *testing.T) {
	t.Parallel()
	b, _ := newBroker(t, "")
	for want, change := range map[string]func(*forward.BridgeOptions){
		"URLs: the bridge has no address": func(o *forward.BridgeOptions) { o.URLs = nil },
		"contains credentials":            func(o *forward.BridgeOptions) { o.URLs[0] = "mqtt://a:b@127.0.0.1:1" },
		"does not use TLS":                func(o *forward.BridgeOptions) { o.TLS = new(tls.Config) },
		"has no rule":                     func(o *forward.BridgeOptions) { o.Out = nil },
		"In[0]: the rule is empty":        func(o *forward.BridgeOptions) { o.In = []forward.Rule{{}} },
		"different wildcards":             func(o *forward.BridgeOptions) { o.Out[0].Remote = "b" },
		"not a valid QoS":                 func(o *forward.BridgeOptions) { o.Out[0].QoS = new(packet.QoS(3)) },
		"MaxAge":                          func(o *forward.BridgeOptions) { o.Out[0].MaxAge = -time.Second },
		"KeepAlive":                       func(o *forward.BridgeOptions) { o.KeepAlive = 30 },
		"MaxQueued":                       func(o *forward.BridgeOptions) { o.MaxQueued = 100 },
	} {
		o := forward.BridgeOptions{URLs: []string{"mqtt://127.0.0.1:1"}, Out: []forward.Rule{{Local: "a/#"}}}
		change(&o)
		if err := forward.RunBridge(t.Context(), b, "up", o); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	if left := b.Forwards(); len(left) > 0 {
		t.Errorf("invalid options have created %v", left)
	}
}
