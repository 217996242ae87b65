package broker

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// slowWills is a store that leaves it to the test to complete the removal of a will.
type slowWills struct {
	store.Engine
	removals chan store.Completer
}

func (s slowWills) KeepWill(_, _ string, _ *store.Will, c store.Completer) store.KeptWill {
	c.Done(0, nil)
	return s
}

func (slowWills) KeepQueue(store.ClaimRequest, store.KeptWill, store.Sink) store.Session { return nil }

func (s slowWills) Drop()                     { s.removals <- ignoreResult{} }
func (s slowWills) Discard(c store.Completer) { s.removals <- c }

func TestDisconnectWaitsUntilTheWillIsRemoved(t *testing.T) {
	removals := make(chan store.Completer, 1)
	r := start(t, Options{wrapStore: func(e store.Engine) store.Engine { return slowWills{e, removals} }})
	c, err := net.Dial("tcp", r.addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	k := packet.Connect{Version: packet.V311, ClientID: "c", CleanStart: true, Will: &packet.Will{Message: packet.Message{Topic: "w"}}}
	if _, err := c.Write(new(packet.Disconnect).Append(k.Append(nil, packet.V311), packet.V311)); err != nil {
		t.Fatal(err)
	}
	removal := <-removals
	c.SetReadDeadline(time.Now().Add(100 * time.Millisecond))
	if _, err := io.ReadAll(c); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the connection has ended before the will is removed: %v", err)
	}
	removal.Done(0, nil)
	c.SetReadDeadline(time.Now().Add(time.Minute))
	if _, err := io.ReadAll(c); err != nil {
		t.Errorf("the connection does not end: %v", err)
	}
}
