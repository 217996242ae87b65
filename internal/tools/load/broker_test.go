package load

import (
	"testing"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/inprocess"
)

// serve runs a broker and returns its URL.
func serve(t testing.TB) string {
	t.Helper()
	return "tcp://" + inprocess.Serve(t, broker.Listener{URL: "tcp://127.0.0.1:0"})
}

// TestWebSocket runs a load that stays with the clients.
func TestWebSocket(t *testing.T) {
	url := "ws://" + inprocess.Serve(t, broker.Listener{URL: "ws://127.0.0.1:0"})
	target := Target{Dial: Dial, Options: client.Options{Servers: []string{url}}}
	r := (&Runner{Target: target}).Run(t.Context(), plan(t, "load=p2p clients=2 count=500 qos=1 credit=50 warm-up=0s"))
	if err := r.Failed(); err != nil || r.Received != 500 {
		t.Error(err, r.Received)
	}
}

// TestBroker runs every load against our broker with each QoS and version. No message may be lost, duplicated or
// reordered.
func TestBroker(t *testing.T) {
	url := serve(t)
	for _, v := range []packet.Version{packet.V311, packet.V5} {
		target := Target{Name: url, Dial: Dial, Options: client.Options{Servers: []string{url}, Version: v}}
		for _, words := range []string{
			"load=p2p clients=10 count=1000 qos=0", "load=p2p clients=10 count=1000 qos=1", "load=p2p clients=10 count=1000 qos=2 topics=3",
			"load=fan-out subscribers=20 count=200 qos=0", "load=fan-out subscribers=20 count=200 qos=1",
			"load=fan-in clients=20 subscribers=3 count=500 qos=1", "load=shared clients=5 count=500 qos=2 window=10",
			"load=publish clients=5 count=500 qos=0", "load=publish clients=5 count=500 qos=1",
			"load=request clients=5 subscribers=2 count=500 qos=0", "load=request clients=5 subscribers=2 count=500 qos=1",
			"load=offline subscribers=10 publishers=2 count=1000",
			"load=connect clients=5 count=50", "load=subscribe clients=5 count=200", "load=idle clients=20 topics=2 duration=50ms",
			"load=idle clients=20 topics=2 filter=%c/+/%n duration=50ms", "load=p2p clients=5 count=500 qos=1 durable=true",
			"load=p2p clients=2 count=500 qos=1 topics=120 filter=%c/%n/#",
			"load=p2p clients=2 count=40 qos=1 size=300000", "load=p2p clients=1 count=5000 qos=1 window=2000 credit=3000 size=28",
			"load=p2p clients=5 rate=2000 duration=300ms qos=1",
		} {
			p := plan(t, words+" warm-up=0s")
			r := (&Runner{Target: target}).Run(t.Context(), p)
			if err := r.Failed(); err != nil || r.Faults != (Faulty{}) {
				t.Errorf("%s, %s: %v, %+v", words, v, err, r.Faults)
			}
			if n := p.Count * uint64(max(p.receivers(), 1)); p.Messages() && p.Count > 0 && r.counted() != n {
				t.Errorf("%s, %s: counted %d, want %d", words, v, r.counted(), n)
			}
			if p.Load == Offline && (r.Return == nil || r.Return.Received != p.Count) {
				t.Errorf("%s, %s: returned %+v, want %d received", words, v, r.Return, p.Count)
			}
			t.Logf("%s\n%s", v, Summary(r))
		}
	}
}
