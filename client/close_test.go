package client_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

// TestCloseWaitsForHandler checks that a message whose handler runs during Close is acknowledged in the Store, so that
// it is not delivered again.
func TestCloseWaitsForHandler(t *testing.T) {
	store, err := client.OpenFile(t.TempDir(), client.FileOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	synctest.Test(t, func(t *testing.T) {
		handling := make(chan bool, 2)
		hold := make(chan bool)
		_, c, p := connectToFake(t, client.Options{
			ClientID: "c", SessionExpiry: time.Hour, Store: store, OnMessage: func(*client.Received) { handling <- true; <-hold },
		}, packet.Connack{})
		p.sendMessage(client.Message{Topic: "x", QoS: 2}, packet.PublishOpts{ID: 7})
		p.sendMessage(client.Message{Topic: "x", QoS: 2}, packet.PublishOpts{ID: 8})
		<-handling
		closed := make(chan bool)
		go func() { c.Close(); close(closed) }()
		synctest.Wait()
		select {
		case <-closed:
			t.Error("Close did not wait")
		default:
		}
		close(hold)
		<-closed
		if len(handling) > 0 {
			t.Error("the next message was handed out after Close")
		}
	})
	if s, err := store.Load(); err != nil || fmt.Sprint(s.In) != "[7]" {
		t.Errorf("the store has %v of what came, %v, want [7]", s.In, err)
	}
}

// TestLastMessages checks that messages that arrived before the last connection ended are delivered, except those that
// the server will send again.
func TestLastMessages(t *testing.T) {
	for _, x := range []struct {
		expiry time.Duration
		want   int
	}{{0, 30}, {time.Hour, 10}} {
		synctest.Test(t, func(t *testing.T) {
			handled := 0
			_, c, p := connectToFake(t, client.Options{
				ClientID: "c", NoReconnect: true, SessionExpiry: x.expiry,
				OnMessage: func(*client.Received) { time.Sleep(time.Second); handled++ },
			}, packet.Connack{})
			for i := range uint16(30) {
				p.sendMessage(client.Message{Topic: "x", QoS: packet.QoS(i % 3)}, packet.PublishOpts{ID: i + 1})
			}
			p.c.Close()
			<-c.Done()
			if handled != x.want {
				t.Errorf("session of %s: %d messages were handed out, want %d", x.expiry, handled, x.want)
			}
			if s := c.Stats(); int(s.Dropped) != 30-x.want || s.Unhandled != 0 {
				t.Errorf("session of %s: %+v", x.expiry, s)
			}
		})
	}
}

// TestHandlerStays checks that a handler that never returns does not prevent the client from ending, with a Store or
// after the last connection.
func TestHandlerStays(t *testing.T) {
	store, err := client.OpenFile(t.TempDir(), client.FileOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	for _, o := range []client.Options{{NoReconnect: true}, {ClientID: "c", Store: store}} {
		synctest.Test(t, func(t *testing.T) {
			hold := make(chan bool)
			o.OnMessage = func(*client.Received) { <-hold }
			_, c, p := connectToFake(t, o, packet.Connack{})
			p.sendMessage(client.Message{Topic: "x"}, packet.PublishOpts{})
			p.sendMessage(client.Message{Topic: "x"}, packet.PublishOpts{})
			synctest.Wait()
			begin := time.Now()
			if o.NoReconnect {
				p.c.Close()
			} else {
				go c.Close()
			}
			<-c.Done()
			if d := time.Since(begin); d != 10*time.Second {
				t.Errorf("it ended after %s, want AckTimeout", d)
			}
			close(hold)
		})
	}
}

// TestDisconnectAfterContext checks that a context that has ended does not keep the DISCONNECT from a server that
// reads, and that Disconnect reports one that does not.
func TestDisconnectAfterContext(t *testing.T) {
	for _, reads := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			_, c, p := connectToFake(t, client.Options{}, packet.Connack{})
			ended, cancel := context.WithCancel(t.Context())
			cancel()
			begin := time.Now()
			result := make(chan error)
			go func() { result <- c.Disconnect(ended) }()
			synctest.Wait()
			if reads {
				expect[*packet.Disconnect](p)
			}
			if err := <-result; (err == nil) != reads || time.Since(begin) > time.Second {
				t.Errorf("the server reads: %t; Disconnect returns %v after %s", reads, err, time.Since(begin))
			}
		})
	}
}

// TestNothingFollowsDisconnect lets a handler finish while the DISCONNECT waits for the writer. [MQTT-3.14.4-1]
func TestNothingFollowsDisconnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, got := inbox()
		_, c, p := connectToFake(t, client.Options{ManualAck: true, OnMessage: h}, packet.Connack{})
		p.burst(2, 1, 0)
		next(t, got).Ack() // the writer blocks with this one
		synctest.Wait()
		go c.Disconnect(t.Context())
		synctest.Wait()
		next(t, got).Ack()
		expect[*packet.Ack](p)
		expect[*packet.Ack](p)
		expect[*packet.Disconnect](p)
		<-c.Done()
	})
}

// TestDisconnectFinishesHandler checks that a durable session has to repeat no message that a handler has seen.
func TestDisconnectFinishesHandler(t *testing.T) {
	for _, x := range []struct {
		name         string
		takes, waits time.Duration
		canceled     bool
		byHandler    bool
	}{
		{name: "slow handler", takes: 5 * time.Second, waits: 5 * time.Second},
		{name: "stuck handler", takes: time.Hour, waits: 10 * time.Second},
		{name: "ended context", takes: time.Millisecond, waits: time.Millisecond, canceled: true},
		{name: "ended context and stuck handler", takes: time.Hour, waits: time.Second, canceled: true},
		{name: "called by the handler", takes: time.Hour, byHandler: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			leave, cancel := context.WithCancel(t.Context())
			defer cancel()
			if x.canceled {
				cancel()
			}
			caller := make(chan *client.Client)
			h, got := inbox()
			_, c, p := connectToFake(t, client.Options{ClientID: "c", SessionExpiry: time.Hour, OnMessage: func(m *client.Received) {
				h(m)
				select {
				case c := <-caller:
					c.Disconnect(leave)
				case <-time.After(x.takes):
				case <-t.Context().Done():
				}
			}}, packet.Connack{})
			defer c.Close()
			p.burst(3, 2, 0)
			next(t, got)
			begin := time.Now()
			if x.byHandler {
				caller <- c
			} else {
				go c.Disconnect(leave)
			}
			if x.takes == x.waits {
				expect[*packet.Ack](p)
			}
			expect[*packet.Disconnect](p)
			if d := time.Since(begin); d != x.waits {
				t.Errorf("%s: DISCONNECT came after %s, want %s", x.name, d, x.waits)
			}
			synctest.Wait()
			none(t, got)
		})
	}
}
