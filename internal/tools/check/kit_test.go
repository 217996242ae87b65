package check

import (
	"net"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/test/faulty"
	"github.com/myelin-mqtt/myelin/test/inprocess"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// startBroker starts our broker on a free port.
func startBroker(t testing.TB, o broker.Options) (b *broker.Broker, address string) {
	t.Helper()
	return inprocess.Start(t, o, broker.Listener{URL: "tcp://127.0.0.1:0"})
}

// options returns the options for a nearby server.
func options(t testing.TB, address string, only ...string) Options {
	t.Helper()
	target, err := dial.Parse(address)
	if err != nil {
		t.Fatal(err)
	}
	return Options{Server: target, Only: only, Patience: 20 * time.Second, Quiet: 50 * time.Millisecond, Parallel: 16}
}

// runChecks runs the checks.
func runChecks(t testing.TB, o Options) map[string]Finding {
	t.Helper()
	r, err := Run(t.Context(), o, nil)
	if err != nil {
		t.Fatal(err)
	}
	found := map[string]Finding{}
	for _, f := range r.Findings {
		t.Logf("%-14s %-22s %-8s %-60s %v", f.Group, f.Name, f.Status, f.Detail, f.Took.Round(time.Millisecond))
		found[f.Name] = f
	}
	return found
}

// delayingProxy puts a proxy in front of a broker that delays both directions.
func delayingProxy(t testing.TB, address string, delay time.Duration) string {
	t.Helper()
	type piece struct {
		b   []byte
		due time.Time
	}
	return faulty.Proxy(t, address, func(client, server net.Conn) {
		pass := func(from, to net.Conn) {
			pieces := make(chan piece, 10_000)
			var wg sync.WaitGroup
			wg.Go(func() {
				defer to.Close()
				for p := range pieces {
					<-time.After(time.Until(p.due))
					if _, err := to.Write(p.b); err != nil {
						_ = from.Close()
					}
				}
			})
			for {
				b := make([]byte, 32<<10)
				n, err := from.Read(b)
				if n > 0 {
					pieces <- piece{b[:n], time.Now().Add(delay)}
				}
				if err != nil {
					break
				}
			}
			close(pieces)
			wg.Wait()
		}
		var both sync.WaitGroup
		both.Go(func() { pass(client, server) })
		both.Go(func() { pass(server, client) })
		both.Wait()
	})
}
