package encryption_test

import (
	"context"
	"encoding/binary"
	"errors"
	"log/slog"
	"net"
	"path/filepath"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/encryption"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// home is a broker, and a device that writes encrypted messages.
type home struct {
	t         testing.TB
	url, dir  string
	authority *encryption.Authority
	heater    *encryption.Device
	raw       *client.Client // without keys
	sealed    chan *client.Received
}

func newHome(t testing.TB) *home {
	t.Helper()
	b, err := broker.New(broker.Options{NoListeners: true, Logger: slog.New(slog.DiscardHandler)})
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
	h := &home{t: t, dir: t.TempDir(), sealed: make(chan *client.Received, 100)}
	if h.url, err = b.Listen(broker.Listener{URL: "tcp://127.0.0.1:0"}); err != nil {
		t.Fatal(err)
	}
	if h.authority, err = encryption.NewAuthority(filepath.Join(h.dir, "authority")); err != nil {
		t.Fatal(err)
	}
	if err := h.authority.NewKey("home/#", encryption.AES128GCM); err != nil {
		t.Fatal(err)
	}
	h.heater = h.grant("heater")
	h.grant("display")
	h.raw = h.dial(client.Options{})
	h.subscribe(h.raw, func(m *client.Received) { h.sealed <- m })
	return h
}

// grant creates the file of a device that has its keys.
func (h *home) grant(name string) *encryption.Device {
	h.t.Helper()
	d, err := encryption.NewDevice(filepath.Join(h.dir, name), name, h.authority.PublicKey(), encryption.X25519)
	if err != nil {
		h.t.Fatal(err)
	}
	if err := h.authority.Grant(name, d.PublicKey(), "home/#"); err != nil {
		h.t.Fatal(err)
	}
	all, err := h.authority.Messages()
	if err != nil {
		h.t.Fatal(err)
	}
	if err := d.Update(all[len(all)-1].Payload); err != nil {
		h.t.Fatal(err)
	}
	return d
}

// revoke takes the keys from a device, and publishes the new ones of the heater.
func (h *home) revoke(name string) {
	h.t.Helper()
	if err := h.authority.Revoke(name, ""); err != nil {
		h.t.Fatal(err)
	}
	all, err := h.authority.Messages()
	if err != nil {
		h.t.Fatal(err)
	}
	keys := &client.Message{Topic: all[0].Topic, Payload: all[0].Payload, QoS: 1, Retain: true}
	if _, err := h.raw.Publish(h.t.Context(), keys); err != nil {
		h.t.Fatal(err)
	}
}

func (h *home) dial(o client.Options) *client.Client {
	h.t.Helper()
	ctx, cancel := context.WithTimeout(h.t.Context(), wait.Patience)
	defer cancel()
	o.MinBackoff = time.Millisecond
	o.MaxBackoff = 20 * time.Millisecond
	c, err := client.Dial(ctx, h.url, o)
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() { _ = c.Close() })
	return c
}

func (h *home) subscribe(c *client.Client, handler client.Handler) {
	h.t.Helper()
	if _, err := c.Subscribe(h.t.Context(), handler, client.Filter("home/#", 1)); err != nil {
		h.t.Fatal(err)
	}
}

// publish sends an encrypted message, and returns its payload on the wire.
func (h *home) publish(text string) []byte {
	h.t.Helper()
	b, err := h.heater.Seal("home/kitchen", []byte(text))
	if err != nil {
		h.t.Fatal(err)
	}
	h.send(b)
	return b
}

func (h *home) send(b []byte) {
	h.t.Helper()
	if _, err := h.raw.Publish(h.t.Context(), &client.Message{Topic: "home/kitchen", Payload: b, QoS: 1}); err != nil {
		h.t.Fatal(err)
	}
}

// display is a reader with a session folder, as after a start of its program.
type display struct {
	*client.Client
	store   *client.File
	got     chan *client.Received
	refused chan error
}

func (h *home) display(o client.Options) *display {
	h.t.Helper()
	x := &display{got: make(chan *client.Received, 100), refused: make(chan error, 100)}
	device, err := encryption.OpenDevice(filepath.Join(h.dir, "display"))
	if err != nil {
		h.t.Fatal(err)
	}
	if x.store, err = client.OpenFile(filepath.Join(h.dir, "session"), client.FileOptions{NoSync: true}); err != nil {
		h.t.Fatal(err)
	}
	o.ClientID = "display"
	o.SessionExpiry = time.Hour
	o.Store = x.store
	o.Encryption = device
	o.OnMessage = func(m *client.Received) { x.got <- m }
	o.OnUndecryptable = func(_ *client.Received, err error) { x.refused <- err }
	x.Client = h.dial(o)
	return x
}

func (x *display) stop(t *testing.T) {
	t.Helper()
	if err := errors.Join(x.Close(), x.store.Close()); err != nil {
		t.Error(err)
	}
}

// TestReplayAfterRestart recognizes a message that the reader received before its program started again.
func TestReplayAfterRestart(t *testing.T) {
	h := newHome(t)
	x := h.display(client.Options{})
	h.subscribe(x.Client, func(m *client.Received) { x.got <- m })
	old := h.publish("21")
	if m := wait.Receive(t, "a message", x.got); string(m.Payload) != "21" {
		t.Errorf("got payload %q, want 21", m.Payload)
	}
	for range 2 {
		x.stop(t)
		x = h.display(client.Options{})
		h.send(old)
		if err := wait.Receive(t, "a refusal", x.refused); !errors.Is(err, encryption.ErrReplay) {
			t.Error(err)
		}
		h.publish("22")
		if m := wait.Receive(t, "a message", x.got); string(m.Payload) != "22" {
			t.Errorf("got payload %q, want 22", m.Payload)
		}
	}
	x.stop(t)
}

// TestUnprocessedAfterRestart gets a message again whose handler had not acknowledged it when the program ended.
func TestUnprocessedAfterRestart(t *testing.T) {
	h := newHome(t)
	x := h.display(client.Options{ManualAck: true})
	h.subscribe(x.Client, func(m *client.Received) { x.got <- m })
	h.publish("21")
	wait.Receive(t, "a message", x.got)
	x.stop(t)
	x = h.display(client.Options{ManualAck: true})
	if m := wait.Receive(t, "a message", x.got); string(m.Payload) != "21" {
		t.Errorf("got payload %q, want 21", m.Payload)
	}
	x.stop(t)
}

// TestWillAfterRevocation connects again with a will under the new key, and the server does not publish the old one.
func TestWillAfterRevocation(t *testing.T) {
	h := newHome(t)
	connected := make(chan struct{}, 10)
	c := h.dial(client.Options{
		Encryption: h.heater, Will: &packet.Will{Message: packet.Message{Topic: "home/heater", Payload: []byte("offline")}},
		OnState: func(e client.StateEvent) {
			if e.State == client.Connected {
				connected <- struct{}{}
			}
		},
	})
	wait.Receive(t, "a connection", connected)
	if err := h.heater.Follow(t.Context(), c); err != nil {
		t.Fatal(err)
	}
	h.revoke("display")
	wait.Receive(t, "a connection", connected)
	if err := errors.Join(h.heater.Follow(t.Context(), c), c.Close()); err != nil {
		t.Fatal(err)
	}
	will := wait.Receive(t, "the will", h.sealed)
	if got, want := binary.BigEndian.Uint16(will.Payload[5:]), h.authority.Keys()[1].ID; got != want || c.Stats().Connects != 2 {
		t.Errorf("the first will has key %d after %d connections, want key %d after 2", got, c.Stats().Connects, want)
	}
}

// TestFollow has the current keys when it returns, although a handler is busy and the receive window is full.
func TestFollow(t *testing.T) {
	h := newHome(t)
	c := h.dial(client.Options{Encryption: h.heater, ReceiveMaximum: 1})
	busy := make(chan struct{})
	h.subscribe(c, func(*client.Received) { busy <- struct{}{}; <-t.Context().Done() })
	h.publish("21")
	wait.Receive(t, "the busy handler", busy)
	h.revoke("display")
	if err := h.heater.Follow(t.Context(), c); err != nil {
		t.Fatal(err)
	}
	if got := h.heater.Keys(); len(got) != 2 {
		t.Errorf("the device has the keys %v, want the revoked one and the new one", got)
	}
}

// TestRedelivery breaks the connection while a handler has a message. The server repeats it, which is neither passed on
// nor acknowledged until the handler has done that.
func TestRedelivery(t *testing.T) {
	h := newHome(t)
	conns := make(chan net.Conn, 10)
	x := h.display(client.Options{ManualAck: true, ReceiveMaximum: 1,
		Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			c, err := new(net.Dialer).DialContext(ctx, network, address)
			if err == nil {
				conns <- c
			}
			return c, err
		}})
	h.subscribe(x.Client, func(m *client.Received) { x.got <- m })
	h.publish("21")
	h.publish("22")
	first := wait.Receive(t, "a message", x.got)
	_ = wait.Receive(t, "a connection", conns).Close()
	for x.Stats().Arrived < 2 || x.Stats().Unhandled > 0 { // until the copy was examined
		time.Sleep(time.Millisecond)
	}
	first.Ack()
	if m := wait.Receive(t, "a message", x.got); string(m.Payload) != "22" || x.Stats().Undecryptable != 0 {
		t.Errorf("got payload %q and %d refused messages, want 22 and none refused", m.Payload, x.Stats().Undecryptable)
	}
	x.stop(t)
}
