package program

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/fault"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/port"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// plainBroker is the gateway without its bridge.
const plainBroker = `package main

import (
	"context"
	"log"

	"github.com/myelin-mqtt/myelin/broker"
)

func main() {
	b, err := broker.New(broker.Options{DataDir: "mqtt-data"})
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(b.Serve(context.Background()))
}
`

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// buildOutside builds the gateway, the backend and plainBroker in a module outside the checkout. It returns a function
// that gives the path of each program.
func buildOutside(t *testing.T) (pathOf func(name string) string) {
	const module = "github.com/myelin-mqtt/myelin"
	checkout := must(filepath.Abs("../.."))
	dir := t.TempDir()
	files := map[string][]byte{"plain/main.go": []byte(plainBroker)}
	for _, name := range []string{"go.mod", "go.sum", "examples/gateway/main.go", "examples/backend/main.go"} {
		files[strings.TrimPrefix(name, "examples/")] = must(os.ReadFile(filepath.Join(checkout, name)))
	}
	if n := bytes.Count(files["gateway/main.go"], []byte("\n")); n > 30 {
		t.Errorf("the gateway has %d lines, want at most 30", n)
	}
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, text, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	must(Go("-C", dir, "mod", "edit", "-module", "example.com/fleet", "-require", module+"@v0.0.0", "-replace", module+"="+checkout))
	must(Go("-C", dir, "build", "-o", "bin/", "./..."))
	return func(name string) string {
		if runtime.GOOS == "windows" {
			name += ".exe"
		}
		return filepath.Join(dir, "bin", name)
	}
}

// startProcess starts a command, which the end of the test kills at the latest.
func startProcess(t *testing.T, cmd *exec.Cmd, dir string, env ...string) (kill func()) {
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), env...)
	cmd.Stderr = t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	kill = sync.OnceFunc(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	t.Cleanup(kill)
	return kill
}

// tally counts how often each line has arrived.
type tally struct {
	mu     sync.Mutex
	counts map[string]int
}

func (x *tally) add(line string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.counts[line]++
}

func (x *tally) count(line string) int {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.counts[line]
}

// site is a central broker with the example backend, and the example gateway with one device.
type site struct {
	t        *testing.T
	got      tally // the output of the backend, and the commands of the device
	link     *fault.Proxy
	isCut    atomic.Bool
	commands io.Writer      // the input of the backend
	operator *client.Client // sends the QoS 1 commands
	device   *client.Client

	startGateway func() (kill func())
	killGateway  func()
}

func startSite(t *testing.T, pathOf func(string) string) *site {
	s := &site{t: t, got: tally{counts: map[string]int{}}}
	dir := t.TempDir()
	central, local := "tcp://"+must(port.Free()), "tcp://"+must(port.Free())
	config := "messages:\n  - {topics: [\"commands/#\"], track: true}\n"
	if err := os.WriteFile(filepath.Join(dir, "central.yaml"), []byte(config), 0o644); err != nil {
		t.Fatal(err)
	}
	serve := exec.Command(Path(t), "serve", "--config", "central.yaml", "--listen", central, "--http-listen", must(port.Free()))
	startProcess(t, serve, dir)
	s.operator = s.connect(central, "operator")

	backend := exec.Command(pathOf("backend"))
	s.commands = must(backend.StdinPipe())
	output := bufio.NewScanner(must(backend.StdoutPipe()))
	var reading sync.WaitGroup
	t.Cleanup(reading.Wait)
	startProcess(t, backend, dir, "CENTRAL="+central)
	reading.Go(func() {
		for output.Scan() {
			s.got.add(output.Text())
		}
	})
	s.await("ready")

	s.link = must(fault.Listen(central, func(_ int, _ fault.Direction, offset int64) fault.Fault {
		if s.isCut.Load() {
			return fault.Fault{Kind: fault.Reset, At: offset}
		}
		return fault.Fault{}
	}))
	t.Cleanup(func() { _ = s.link.Close() })
	s.startGateway = func() func() {
		return startProcess(t, exec.Command(pathOf("gateway")), dir, "SITE=oslo", "LISTEN="+local, "CENTRAL="+s.link.URL())
	}
	s.killGateway = s.startGateway()
	s.device = s.connect(local, "pump")
	onCommand := func(m *client.Received) { s.got.add(fmt.Sprintf("command %s %s", m.Topic, m.Payload)) }
	must(s.device.Subscribe(t.Context(), onCommand, client.Filter("commands/#", 2)))
	// The bridge subscribes before it sends anything.
	s.publish(s.device, "sensors/hello", 0, 1)
	s.await(`reading "sensors/oslo/hello" "0"`)
	return s
}

func (s *site) connect(url, id string) (c *client.Client) {
	wait.NoError(s.t, "the broker at "+url, func() (err error) {
		c, err = client.Dial(s.t.Context(), url, client.Options{ClientID: id, SessionExpiry: time.Hour, MaxBackoff: 250 * time.Millisecond})
		return err
	})
	s.t.Cleanup(func() { _ = c.Close() })
	return c
}

func (s *site) await(line string) {
	s.t.Helper()
	wait.Until(s.t, line, func() bool { return s.got.count(line) > 0 })
}

func (s *site) publish(c *client.Client, topic string, n int, q packet.QoS) {
	if err := c.PublishAsync(s.t.Context(), &client.Message{Topic: topic, Payload: fmt.Append(nil, n), QoS: q}, nil); err != nil {
		s.t.Error(err)
	}
}

// send sends the message n with QoS 1 and 2 in both directions.
func (s *site) send(n int) {
	s.publish(s.device, "sensors/q1", n, 1)
	s.publish(s.device, "sensors/q2", n, 2)
	s.publish(s.operator, "commands/oslo/q1", n, 1)
	if _, err := fmt.Fprintf(s.commands, "order-%d commands/oslo/q2 %d\n", n, n); err != nil {
		s.t.Error(err)
	}
}

// awaitArrival waits for what send has sent, and returns the lines of the QoS 2 messages.
func (s *site) awaitArrival(n int) (exactlyOnce []string) {
	exactlyOnce = []string{fmt.Sprintf(`reading "sensors/oslo/q2" "%d"`, n), fmt.Sprintf("command commands/q2 %d", n)}
	for _, line := range exactlyOnce {
		s.await(line)
	}
	s.await(fmt.Sprintf(`reading "sensors/oslo/q1" "%d"`, n))
	s.await(fmt.Sprintf("command commands/q1 %d", n))
	s.await(fmt.Sprintf(`outcome "order-%d" acknowledged client="oslo" reason=""`, n))
	return exactlyOnce
}

func (s *site) crashGateway() {
	s.killGateway()
	s.killGateway = s.startGateway()
}

// TestGatewayAndBackend cuts the link for 20 seconds and kills the gateway, while messages flow in both directions.
func TestGatewayAndBackend(t *testing.T) {
	need.Long(t)
	need.NoRace(t)
	t.Parallel()
	pathOf := buildOutside(t)
	growth := must(os.Stat(pathOf("gateway"))).Size() - must(os.Stat(pathOf("plain"))).Size()
	if growth > 3_000_000 {
		t.Errorf("the bridge adds %d bytes to a program, want at most 3 MB", growth)
	}
	s := startSite(t, pathOf)
	sent := 0
	sendFor := func(d time.Duration) {
		ticks := time.Tick(10 * time.Millisecond)
		for began := time.Now(); time.Since(began) < d; sent++ {
			<-ticks
			s.send(sent)
		}
	}
	for range 3 {
		sendFor(time.Second)
		s.crashGateway()
	}
	sendFor(time.Second)
	s.isCut.Store(true)
	s.link.Reset()
	firstInOutage := sent
	sendFor(10 * time.Second)
	s.crashGateway()
	sendFor(10 * time.Second)
	if line := fmt.Sprintf(`reading "sensors/oslo/q1" "%d"`, firstInOutage); s.got.count(line) > 0 {
		t.Fatalf("%s has crossed the cut link", line)
	}
	s.isCut.Store(false)
	for range 5 { // while the queues drain
		s.crashGateway()
		sendFor(300 * time.Millisecond)
	}

	var exactlyOnce []string
	for n := range sent {
		exactlyOnce = append(exactlyOnce, s.awaitArrival(n)...)
	}
	s.send(sent) // any duplicate arrives before this
	s.awaitArrival(sent)
	for _, line := range exactlyOnce {
		if n := s.got.count(line); n != 1 {
			t.Errorf("%s: arrived %d times, want once", line, n)
		}
	}
	fmt.Fprintln(s.commands, "lost commands/nowhere/pump start")
	s.await(`outcome "lost" unmatched client="" reason=""`)
	t.Logf("%d messages for each direction and QoS; the bridge adds %d bytes", sent, growth)
}
