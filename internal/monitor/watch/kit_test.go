package watch

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/test/inprocess"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func startBroker(t testing.TB, o broker.Options) (address string) {
	t.Helper()
	_, address = inprocess.Start(t, o, broker.Listener{URL: "tcp://127.0.0.1:0"})
	return address
}

// startHeater starts a device with its own client.
func startHeater(t testing.TB, address string) *client.Client {
	t.Helper()
	c, err := client.New(client.Options{Servers: []string{address}, ClientID: "heater"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	if err := c.Connect(t.Context()); err != nil {
		t.Fatal(err)
	}
	return c
}

// compile makes a probe that is closed with the test.
func compile(t testing.TB, c probe.Check) *Watcher {
	t.Helper()
	return compileWith(t, c, probe.Options{}, Options{})
}

func compileWith(t testing.TB, c probe.Check, o probe.Options, own Options) *Watcher {
	t.Helper()
	w := &Watcher{Options: own}
	o.Stateful = w
	if _, err := probe.Compile(c, o); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.Close)
	return w
}

// once compiles and runs a probe.
func once(t testing.TB, c probe.Check) probe.Result {
	t.Helper()
	return compile(t, c).probe.Run(t.Context(), probe.Occasion{})
}

func newResult() *probe.Result { return &probe.Result{Values: map[string]float64{}} }
