package client_test

import (
	"context"
	"io"
	"log/slog"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func ctx(t testing.TB) context.Context {
	c, cancel := context.WithTimeout(t.Context(), wait.Patience)
	t.Cleanup(cancel)
	return c
}

// serve runs a broker, and returns its URL.
func serve(t testing.TB, o broker.Options) (b *broker.Broker, url string) {
	t.Helper()
	o.NoListeners = true
	if o.Logger == nil {
		o.Logger = quiet()
	}
	started := make(chan struct{})
	o.Events.Started = func() { close(started) }
	b, err := broker.New(o)
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := b.Serve(context.Background()); err != nil {
			t.Error(err)
		}
	}()
	t.Cleanup(func() { b.Close(); <-done })
	select { // or a quick test could close the broker before it is served
	case <-started:
	case <-done:
	}
	url, err = b.Listen(broker.Listener{URL: "tcp://127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	return b, url
}

// connect returns a connected client, which is closed when the test ends.
func connect(t testing.TB, url string, o client.Options) *client.Client {
	t.Helper()
	if o.MaxBackoff == 0 {
		o.MinBackoff = time.Millisecond
		o.MaxBackoff = 20 * time.Millisecond
	}
	c, err := client.Dial(ctx(t), url, o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// inbox is a handler that collects messages.
func inbox() (client.Handler, <-chan *client.Received) {
	ch := make(chan *client.Received, 1<<16)
	return func(m *client.Received) { ch <- m }, ch
}

func subscribe(t testing.TB, c *client.Client, h client.Handler, subs ...client.Subscription) {
	t.Helper()
	if _, err := c.Subscribe(ctx(t), h, subs...); err != nil {
		t.Fatal(err)
	}
}

func publish(t testing.TB, c *client.Client, topic, payload string, q packet.QoS) client.Receipt {
	t.Helper()
	r, err := c.Publish(ctx(t), &client.Message{Topic: topic, Payload: []byte(payload), QoS: q})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// next returns the next message.
func next(t testing.TB, ch <-chan *client.Received) *client.Received {
	t.Helper()
	select {
	case m := <-ch:
		return m
	case <-time.After(wait.Patience):
		t.Fatal("no message received")
		return nil
	}
}

// none fails the test if a message has arrived. It does not wait.
func none(t testing.TB, ch <-chan *client.Received) {
	t.Helper()
	select {
	case m := <-ch:
		t.Fatalf("got a message on %s with payload %s, want none", m.Topic, m.Payload)
	default:
	}
}

// logTo returns a logger for a test that reads w after synctest.Wait, or after the client has ended.
func logTo(w io.Writer) *slog.Logger { return slog.New(slog.NewTextHandler(w, nil)) }

func quiet() *slog.Logger { return slog.New(slog.DiscardHandler) }
