package client_test

import (
	"context"
	"crypto/tls"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/pki"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestIdleMemory checks that an idle client has at most 15 KB of heap and two goroutines, with any transport.
func TestIdleMemory(t *testing.T) {
	need.Long(t)
	need.NoRace(t)
	if url := os.Getenv("MYELIN_TEST_IDLE"); url != "" {
		idle(t, url)
		return
	}
	own := pki.New(t.TempDir(), "authority").Server("127.0.0.1").TLS // its key signs faster than one of RSA
	b, tcp := serve(t, broker.Options{})
	urls := []string{tcp}
	for _, l := range []broker.Listener{
		{URL: "ws://127.0.0.1:0/mqtt"}, {URL: "tls://127.0.0.1:0", TLS: &tls.Config{Certificates: []tls.Certificate{own}}},
		{URL: "wss://127.0.0.1:0/mqtt", TLS: &tls.Config{Certificates: []tls.Certificate{own}}},
		{URL: "unix://" + filepath.Join(t.TempDir(), "s")},
	} {
		if runtime.GOOS == "windows" && strings.HasPrefix(l.URL, "unix") {
			continue
		}
		url, err := b.Listen(l)
		if err != nil {
			t.Fatal(err)
		}
		urls = append(urls, url)
	}
	for _, url := range urls {
		name, _, _ := strings.Cut(url, ":")
		t.Run(name, func(t *testing.T) {
			// In a process of their own, so that the broker's heap is not counted.
			c := exec.Command(os.Args[0], "-test.run=^TestIdleMemory$", "-test.v")
			c.Env = append(os.Environ(), "MYELIN_TEST_IDLE="+url)
			out, err := c.CombinedOutput()
			if err != nil {
				t.Errorf("%v:\n%s", err, out)
			}
			for line := range strings.Lines(string(out)) {
				if strings.Contains(line, "bytes of heap") {
					t.Log(strings.TrimSpace(line))
				}
			}
		})
	}
}

// idle connects many clients to the server, and checks their cost.
func idle(t *testing.T, url string) {
	const clients = 200
	o := client.Options{TLS: &tls.Config{InsecureSkipVerify: true}}
	all := make([]*client.Client, 1+clients)
	var heap int64
	var routines int
	for i := range all {
		limit, cancel := context.WithTimeout(t.Context(), wait.Patience)
		c, err := client.Dial(limit, url, o)
		cancel()
		if err != nil {
			t.Fatal(err)
		}
		all[i] = c
		if i == 0 { // the first client allocates what all share
			heap, routines = heapNow()
		}
	}
	after, now := heapNow()
	each := (after - heap) / clients
	t.Logf("%d bytes of heap", each)
	if each > 15_000 {
		t.Errorf("an idle client has %d bytes of heap, want at most 15,000", each)
	}
	if now-routines > 2*clients {
		t.Errorf("%d clients have %d goroutines, want at most 2 each", clients, now-routines)
	}
	for _, c := range all {
		c.Close()
	}
}

// TestIdleMemoryAfterBurst checks that a client frees the memory of a burst after an idle period.
func TestIdleMemoryAfterBurst(t *testing.T) {
	need.NoRace(t)
	synctest.Test(t, func(t *testing.T) {
		const clients, messages = 20, 2000
		heap, _ := heapNow()
		all := make([]*client.Client, clients)
		echoes := make([]*echo, clients)
		for i := range all {
			got := make(chan bool, messages)
			c, e := connectEcho(t, client.Options{Inline: i%2 == 0})
			all[i] = c
			echoes[i] = e
			subscribe(t, c, func(*client.Received) { got <- true }, client.Filter("#", 1))
			e.send(publishes(t, packet.V5, 0, messages))
			for range messages {
				<-got
			}
			for n := range messages {
				m := client.Message{Topic: "t", Payload: make([]byte, 100), QoS: packet.QoS(n % 3)}
				if err := c.PublishAsync(t.Context(), &m, func(client.Receipt, error) { got <- true }); err != nil {
					t.Fatal(err)
				}
			}
			for range messages {
				<-got
			}
		}
		time.Sleep(2 * time.Minute)
		for _, e := range echoes {
			e.mu.Lock()
			e.buf = nil
			e.spare = nil
			e.partial = nil
			e.mu.Unlock()
		}
		after, _ := heapNow()
		each := (after - heap) / clients
		t.Logf("%d bytes of heap", each)
		if each > 15_000 {
			t.Errorf("a client that is idle again has %d bytes of heap, want at most 15,000", each)
		}
		for _, c := range all {
			c.Close()
		}
	})
}

// heapNow returns the heap in use and the number of goroutines.
func heapNow() (bytes int64, goroutines int) {
	var m runtime.MemStats
	for range 3 { // the second collection empties the pools
		runtime.GC()
	}
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc), runtime.NumGoroutine()
}

// TestAllocations limits the allocations of a message up to its acknowledgement.
func TestAllocations(t *testing.T) {
	need.NoRace(t)
	const n = 20_000
	for _, v := range versions {
		for q, most := range []float64{0: 0.5, 1: 2.5, 2: 2.5} {
			c, _ := connectEcho(t, client.Options{Version: v})
			m := client.Message{Topic: "some/topic/that/is/longer/than/a/small/buffer", Payload: make([]byte, 64), QoS: packet.QoS(q)}
			last := make(chan error, 1)
			left := 0
			done := func(_ client.Receipt, err error) {
				left--
				if left == 0 || err != nil {
					last <- err
				}
			}
			send := func() {
				left = n
				for range n {
					if err := c.PublishAsync(t.Context(), &m, done); err != nil {
						t.Fatal(err)
					}
				}
				if err := <-last; err != nil {
					t.Fatal(err)
				}
			}
			send() // until the buffers have reached their size
			allocs := testing.AllocsPerRun(1, send) / n
			t.Logf("v%s QoS %d: %.2f allocations to publish", v, q, allocs)
			if allocs > most {
				t.Errorf("v%s QoS %d: %.2f allocations to publish, want at most %.1f", v, q, allocs, most)
			}
		}
	}
}

// TestAllocationsReceived checks that an incoming message allocates itself and its payload, and that a lent message
// allocates nothing.
func TestAllocationsReceived(t *testing.T) {
	need.NoRace(t)
	const n = 20_000
	for i := range 2 * len(versions) {
		v := versions[i/2]
		lend := i%2 == 1
		c, e := connectEcho(t, client.Options{Version: v, Inline: lend, Lend: lend})
		got := make(chan bool)
		left := 0
		subscribe(t, c, func(*client.Received) {
			left--
			if left == 0 {
				got <- true
			}
		}, client.Filter("#", 0))
		block := publishes(t, v, 0, 100)
		flood := func() {
			left = n
			for range n / 100 {
				e.send(block)
			}
			<-got
		}
		flood()
		most := 2.1
		if lend {
			most = 0.1
		}
		if allocs := testing.AllocsPerRun(1, flood) / n; allocs > most {
			t.Errorf("v%s, lent: %t: %.2f allocations to receive, want %.0f", v, lend, allocs, most)
		}
	}
}
