package neighbours

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/forward/bridge"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/inprocess"
)

// lossyConn discards what is written to it while isDead is set.
type lossyConn struct {
	net.Conn
	isDead *atomic.Bool
}

func (c lossyConn) Write(b []byte) (int, error) {
	if c.isDead.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

// TestAResentMessageHidesNoOther has a bridge that must drop its own echoes. It sends a message twice, but the first
// copy is lost, so only one echo comes back.
func TestAResentMessageHidesNoOther(t *testing.T) {
	inWorld(t, Neighbour{}, func(w *world) {
		local := w.newBroker(broker.Options{})
		remote := w.newBroker(broker.Options{})
		var isDead atomic.Bool
		w.Server = func(ctx context.Context, network, address string) (net.Conn, error) {
			c, err := remote.Pipes.Dial(ctx, network, address)
			return lossyConn{c, &isDead}, err
		}
		var lamp atomic.Value
		_, err := local.Subscribe("t/lamp", broker.SubscribeOptions{}, func(m *broker.Message) { lamp.Store(string(m.Payload)) })
		must(w.t, err)
		publish := func(n inprocess.Node, state string) {
			must(w.t, n.Publish(w.t.Context(), packet.Message{Topic: "t/lamp", QoS: 1, Payload: []byte(state)}))
		}
		link := newBridge(local.Broker, "3.1.1", w.Front)
		plain := link.Settings
		plain.BridgeFlag = new(false)
		startForwards(w.t, local.Broker, bridge.New(plain, link.Environment).Spec())
		time.Sleep(time.Minute)

		isDead.Store(true)
		publish(local, "ON")
		time.Sleep(14 * time.Second)
		w.Cut(0)
		isDead.Store(false)
		publish(remote, "OFF")
		publish(remote, "ON")
		time.Sleep(time.Minute)
		if got := lamp.Load(); got != "ON" {
			w.t.Errorf("got the state %v, want ON", got)
		}
	})
}
