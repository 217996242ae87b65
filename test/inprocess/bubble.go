package inprocess

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/test/simulated"
)

// Bubble runs a test in virtual time, beside other tests. Its brokers come from Piped or PipedCluster.
func Bubble(t *testing.T, test func(*testing.T)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC))) // the broker distrusts a clock before 2026
		test(t)
	})
}

// Settle lets the brokers of a Bubble finish what they have begun, including commits.
func Settle() {
	time.Sleep(100 * time.Millisecond)
	synctest.Wait()
}

// Piped starts a single broker for a Bubble: clients and forwards connect through pipes. It serves until stop is
// called, or the test ends.
func Piped(t testing.TB, o broker.Options) (n Node, stop func()) {
	t.Helper()
	o.Logger = slog.New(slog.DiscardHandler)
	b, err := broker.New(n.withPipes(o))
	if err != nil {
		t.Fatal(err)
	}
	n.Broker = b
	return n, n.serve(t)
}

// withPipes gives the node its listener, and returns the options for a broker without sockets.
func (n *Node) withPipes(o broker.Options) broker.Options {
	n.Pipes = simulated.Listen()
	o.IO = "goroutine"
	o.Listeners = []broker.Listener{{URL: "tcp://127.0.0.1:0", Open: n.Pipes}}
	return o
}
