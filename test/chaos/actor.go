package chaos

import (
	"context"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/test/fault"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// actor is one client, across its restarts.
type actor struct {
	id    string
	dir   string // of its store
	proxy *fault.Proxy
	hears bool // it is the subscriber

	*client.Client
	*life
	handler client.Handler
	store   *crashingStore
	tape    tape
	total   client.Stats // of earlier lives; after the run, of all lives
}

// life is an actor from one start to its end.
type life struct{ over bool }

// begin starts a client with the state in its store.
func (c *chaos) begin(a *actor) {
	c.t.Helper()
	o := client.Options{
		Servers: []string{a.proxy.URL()}, ClientID: a.id, Version: c.Version, SessionExpiry: time.Hour, KeepAlive: c.KeepAlive,
		MaxInflight: 16, ReceiveMaximum: 16, Inbox: 16, QueueMessages: 64, MaxPacket: 1 << 20, RetryConnect: true,
		MinBackoff: time.Millisecond, MaxBackoff: 8 * time.Millisecond,
	}
	o.Trace.Packet = a.tape.add
	o.OnState = a.tape.state
	a.life = new(life)
	if a.hears {
		l := a.life
		a.handler = func(m *client.Received) { c.receive(m, l) }
		o.OnMessage = a.handler
	}
	if c.KeepAlive != 0 {
		o.ConnectTimeout = c.KeepAlive
		o.AckTimeout = c.KeepAlive / 4
	}
	if c.Graves > 0 {
		f, err := client.OpenFile(a.dir, client.FileOptions{NoSync: true})
		if err != nil {
			c.t.Fatalf("open the store of the %s: %v", a.id, err)
		}
		a.store = &crashingStore{Store: f}
		o.Store = a.store
		o.ManualAck = true
	}
	var err error
	if a.Client, err = client.New(o); err != nil {
		c.t.Fatalf("make the %s: %v", a.id, err)
	}
	x := a.Client
	c.t.Cleanup(func() { x.Close() })
	ctx, cancel := context.WithTimeout(context.Background(), wait.Patience)
	defer cancel()
	if err := a.Connect(ctx); err != nil {
		c.t.Fatalf("connect the %s: %v", a.id, err)
	}
}

// finish ends the client without a DISCONNECT.
func (c *chaos) finish(a *actor) {
	c.t.Helper()
	c.mu.Lock()
	a.over = true
	c.mu.Unlock()
	if err := a.Close(); err != nil && c.Graves == 0 {
		c.t.Errorf("close the %s: %v", a.id, err)
	}
	s := a.Stats()
	a.total.Connects += s.Connects
	a.total.Resent += s.Resent
	a.total.Duplicates += s.Duplicates
	if a.store != nil {
		if err := a.store.Close(); err != nil {
			c.t.Errorf("close the store of the %s: %v", a.id, err)
		}
	}
}
