package probe

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/test/inprocess"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// startBroker starts our broker on a free port, for TCP if no URL says otherwise.
func startBroker(t testing.TB, o broker.Options, url ...string) (address string) {
	t.Helper()
	_, address = inprocess.Start(t, o, broker.Listener{URL: append(url, "tcp://127.0.0.1:0")[0]})
	return address
}

// compile makes a probe that is closed with the test.
func compile(t testing.TB, c Check) *Probe {
	t.Helper()
	p, err := Compile(c, Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	return p
}

// once compiles and runs a probe.
func once(t testing.TB, c Check) Result {
	t.Helper()
	r := compile(t, c).Run(t.Context(), Occasion{Run: 1, Packets: true})
	t.Logf("%s %s: %v %v %q (%s)", c.Kind, c.Name, r.Class, r.Phase, r.Message, r.Hint)
	if t.Failed() || testing.Verbose() {
		for _, s := range r.Spans {
			t.Logf("  %-10v %8v %8v", s.Phase, s.Begin, s.Took)
		}
		for _, p := range r.Packets {
			t.Log(p)
		}
	}
	return r
}
