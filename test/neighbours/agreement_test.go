package neighbours

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/uplink"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/inprocess"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/port"
	"github.com/myelin-mqtt/myelin/test/wait"
)

func TestABridgeAgreesWithMyelin(t *testing.T) {
	for seed := range need.Sample(200) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			line := Neighbour{Delay: time.Duration(seed%4) * 70 * time.Millisecond, Rate: seed % 3 * 2500}
			inWorld(t, line, func(w *world) {
				w.Server = w.newBroker(broker.Options{}).Pipes.Dial
				checkAgreement(w.t, seed, w.Front, true, time.Minute)
			})
		})
	}
}

func TestABridgeAgreesWithMosquitto(t *testing.T) {
	t.Parallel()
	program := need.Program(t, "/usr/sbin/mosquitto")
	var seeds sync.WaitGroup // they mostly wait, so all run at once
	defer seeds.Wait()
	for seed := range need.Sample(16) {
		seeds.Go(func() {
			t.Run(fmt.Sprint(seed), func(t *testing.T) {
				line := Neighbour{Delay: time.Duration(seed%4) * 30 * time.Millisecond}
				checkAgreement(t, seed, &Front{Neighbour: line, Server: startMosquitto(t, program)}, false, 4*time.Second)
			})
		})
	}
}

func startMosquitto(t *testing.T, program string) uplink.DialFunc {
	address, err := port.Free()
	must(t, err)
	host, number, err := net.SplitHostPort(address)
	must(t, err)
	file := filepath.Join(t.TempDir(), "mosquitto.conf")
	must(t, os.WriteFile(file, fmt.Appendf(nil, "listener %s %s\nallow_anonymous true\nset_tcp_nodelay true\n", number, host), 0o600))
	server := exec.CommandContext(t.Context(), program, "-c", file)
	must(t, server.Start())
	t.Cleanup(func() { server.Wait() })
	return func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, address)
	}
}

// end is a device at one end of the bridge. It writes retained messages, and follows those of its broker.
type end struct {
	*client.Client
	t *testing.T

	mu       sync.Mutex
	retained map[string]string
	heard    map[string]bool // payloads
	promised []string        // the payloads that it has published with QoS 1
}

func newEnd(t *testing.T, dial uplink.DialFunc) *end {
	e := &end{Client: connect(t, dial, client.Options{RetryConnect: true}), t: t, retained: map[string]string{}, heard: map[string]bool{}}
	_, err := e.Subscribe(t.Context(), func(m *client.Received) {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.heard[string(m.Payload)] = true
		if m.Retain {
			e.retained[m.Topic] = string(m.Payload)
		}
	}, client.Subscription{Filter: "t/#", RetainAsPublished: true})
	must(t, err)
	return e
}

func (e *end) write(name, payload string, qos packet.QoS) {
	_, err := e.Publish(e.t.Context(), &packet.Message{Topic: name, Payload: []byte(payload), QoS: qos, Retain: true})
	must(e.t, err)
	if qos > 0 {
		e.promised = append(e.promised, payload)
	}
}

// compare returns an error if e lacks a message of the other end, or retains another value.
func (e *end) compare(other *end) error {
	other.mu.Lock()
	want := maps.Clone(other.retained)
	other.mu.Unlock()
	e.mu.Lock()
	defer e.mu.Unlock()
	for name, payload := range want {
		if e.retained[name] != payload {
			return fmt.Errorf("%s is %q at one end, and %q at the other", name, e.retained[name], payload)
		}
	}
	for _, payload := range other.promised {
		if !e.heard[payload] {
			return fmt.Errorf("%q has not crossed", payload)
		}
	}
	return nil
}

// checkAgreement cuts the line of a two-way bridge again and again, while both ends write and remove retained messages.
// After each round, the ends must agree, and still agree when the time settle has passed.
func checkAgreement(t *testing.T, seed int, line *Front, isVirtual bool, settle time.Duration) {
	random := rand.New(rand.NewPCG(uint64(seed), 0))
	local, _ := inprocess.Piped(t, broker.Options{SysInterval: -1})
	here := newEnd(t, local.Pipes.Dial)
	there := newEnd(t, line.Server)
	link := newBridge(local.Broker, "5.0", line)
	there.write("t/state", "on", 0) // makes the bridge fetch
	there.write("t/0", "first", 1)
	startForwards(t, local.Broker, link.Spec())
	agree := func() {
		for _, pause := range []time.Duration{0, settle} {
			time.Sleep(pause)
			wait.NoError(t, "the ends agree", func() error { return cmp.Or(here.compare(there), there.compare(here)) })
		}
	}
	written := 0
	write := func(mayRemove bool, writers ...*end) {
		written++
		writer := writers[random.IntN(len(writers))]
		name := fmt.Sprint("t/", random.IntN(8))
		payload := fmt.Sprint(written)
		qos := packet.QoS(random.IntN(2))
		if mayRemove && random.IntN(5) == 0 {
			payload = ""
			qos = 1 // the bridge does not learn of a removal with QoS 0
		}
		t.Logf("%s local=%t %s=%q with QoS %d", time.Now().Format("04:05.000"), writer == here, name, payload, qos)
		writer.write(name, payload, qos)
	}
	rounds := 3
	duringFetch := []*end{here, there}
	if !isVirtual { // a busy machine could move writes beyond the fetch, where nothing is promised for two writers
		rounds = 1
		duringFetch = []*end{here}
	}
	agree()
	for range rounds {
		for outages := 1 + random.IntN(3); outages > 0; outages-- {
			line.Cut(time.Hour)
			wait.Until(t, "the line is down", func() bool { return !link.Status().Up })
			for range random.IntN(40) {
				write(true, here, there)
			}
			line.Cut(0)
			wait.Until(t, "the line is up", func() bool { return link.Status().Up })
			t.Log("the line is up")
			for n := random.IntN(10); n > 0; n-- {
				time.Sleep(time.Duration(random.IntN(120)) * time.Millisecond)
				write(false, duringFetch...)
			}
		}
		agree()
	}
}
