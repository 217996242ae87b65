package broker

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestDrain checks the shutdown: no new connections, the others are closed, with 0x8B for MQTT 5 if that is configured,
// wills are published, and Serve returns.
func TestDrain(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		t.Run("close", func(t *testing.T) { drain(t, io, false) })
		t.Run("disconnect", func(t *testing.T) { drain(t, io, true) })
	})
}

func drain(t *testing.T, io string, disconnect bool) {
	r := start(t, Options{IO: io, SysInterval: -1, ShutdownDisconnect: disconnect})
	five := r.client("five")
	old, _ := r.connect(packet.Connect{Version: packet.V311, ClientID: "old", CleanStart: true})
	silent := r.dial(packet.V5) // without a CONNECT
	done := make(chan struct{})
	go func() { r.stop(); close(done) }()
	if disconnect {
		if d := expect[*packet.Disconnect](five); d.Code != packet.ServerShuttingDown {
			t.Errorf("got %v, want ServerShuttingDown", d)
		}
	}
	five.closed()
	old.closed()
	silent.closed()
	for _, p := range []*peer{five, old, silent} {
		p.c.Close()
	}
	select {
	case <-done:
	case <-time.After(wait.Patience):
		t.Fatal("Serve did not return")
	}
}

// TestServeAfterClose checks that a broker can be served once, and not after Close.
func TestServeAfterClose(t *testing.T) {
	t.Parallel()
	for _, served := range []bool{false, true} {
		closes := 0
		o := Options{SysInterval: -1, NoListeners: true, wrapStore: func(e store.Engine) store.Engine { return &closing{e, &closes} }}
		if served {
			r := start(t, o)
			wait.Until(t, "served", r.served.Load)
			if err := r.Serve(t.Context()); err == nil || errors.Is(err, ErrClosed) {
				t.Errorf("second Serve: %v", err)
			}
			r.stop()
			if err := r.Serve(t.Context()); !errors.Is(err, ErrClosed) {
				t.Errorf("Serve after the end: %v", err)
			}
		} else {
			b, err := New(o)
			if err != nil {
				t.Fatal(err)
			}
			b.Close()
			b.Close()
			if err := b.Serve(t.Context()); !errors.Is(err, ErrClosed) {
				t.Errorf("Serve after Close: %v", err)
			}
		}
		if closes != 1 {
			t.Errorf("the store was closed %d times", closes)
		}
	}
}

// TestWillsOfTheEndReachTheProgram checks that an in-process subscriber gets the wills of the shutdown.
func TestWillsOfTheEndReachTheProgram(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		r := start(t, Options{IO: io, SysInterval: -1})
		got := make(chan *Message, 1)
		if _, err := r.Subscribe("will", SubscribeOptions{}, func(m *Message) { got <- m }); err != nil {
			t.Fatal(err)
		}
		p, _ := r.connect(packet.Connect{ClientID: "p", CleanStart: true,
			Will: &packet.Will{Message: packet.Message{Topic: "will", Payload: []byte("w")}}})
		go func() { // like a real client
			p.read()
			p.c.Close()
		}()
		r.stop()
		select {
		case m := <-got:
			if string(m.Payload) != "w" {
				t.Errorf("got %v, want the payload 'w'", m)
			}
		case <-time.After(wait.Patience):
			t.Error("no will")
		}
	})
}

// closing counts how often a store is closed, and whether it got time for it.
type closing struct {
	store.Engine
	n *int
}

func (c *closing) Close(ctx context.Context) error {
	*c.n++
	if err := ctx.Err(); err != nil {
		return err
	}
	return c.Engine.Close(ctx)
}

// TestStopWithADeadDisk checks that Serve returns even if writes to the disk never end.
func TestStopWithADeadDisk(t *testing.T) {
	t.Parallel()
	var dead atomic.Bool
	repaired := make(chan struct{})
	mem := vfs.NewMem()
	fs := newPlug(mem, mem, func(int64, errorfs.Op) error {
		if dead.Load() {
			<-repaired
		}
		return nil
	})
	r := start(t, Options{DataDir: "data", dataFS: fs, SysInterval: -1, ShutdownGrace: 100 * time.Millisecond})
	defer close(repaired)
	s, _ := r.connect(durable("s"))
	s.subscribe("a", 1)
	s.send(&packet.Disconnect{})
	s.closed()
	p := r.client("p")
	dead.Store(true)
	p.send(message("a", "x", 1, 1))
	p.send(&packet.Pingreq{})
	expect[*packet.Pingresp](p)
	r.stop()
}

// TestStopWithAStuckAuthorizer checks that Serve returns even if a call of the Authorizer does not, and that the store
// is closed after that call.
func TestStopWithAStuckAuthorizer(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, io string) {
		asked := make(chan struct{})
		answer := make(chan struct{})
		r := start(t, Options{IO: io, SysInterval: -1, ShutdownGrace: 100 * time.Millisecond,
			Authorizer: accessFunc(func(*AccessRequest, func()) Decision {
				close(asked)
				<-answer
				return Allow
			})})
		defer close(answer)
		r.client("p").send(message("a", "x", 0, 0))
		<-asked
		r.stop()
	})
}
